import KVCore

/// Describes every S3 action that kvnode implements: the method and query name that select it, the permissions that it
/// requires, whether a public rule can open it, and its traits.
///
/// A request obtains its action and its profile from the same entry, so an action without an entry cannot be requested.
enum S3ActionTable {
  /// One action for one method and kind of target.
  struct Entry: Sendable {
    /// Reads the action's arguments. Returns nil if the request's headers select a later entry with this query name.
    typealias Parser = @Sendable (S3ActionReader) throws(S3Error) -> S3Action?

    let method: String
    /// The query name that selects the action, or nil for an action that applies when no name selects another.
    let query: String?
    /// The other query names that the action reads. The trait `takesVersion` implies `versionId`.
    let options: [String]
    let profile: S3ActionProfile
    let parse: Parser

    /// `requires` and `publicUse` deliberately have no default values.
    init(
      _ method: String, query: String? = nil, options: [String] = [], requires requirement: S3ActionProfile.Requirement,
      publicUse: S3ActionProfile.PublicUse, traits: S3ActionProfile.Traits = [], parse: @escaping Parser
    ) {
      (self.method, self.query, self.parse) = (method, query, parse)
      self.options = traits.contains(.takesVersion) ? options + ["versionId"] : options
      profile = S3ActionProfile(requirement: requirement, publicUse: publicUse, traits: traits)
    }
  }

  /// Returns the entries for a kind of target. If a request has the query names of several entries, the first applies.
  static func entries(for target: S3QueryNames.Target) -> [Entry] {
    switch target {
    case .service: serviceEntries
    case .bucket: bucketEntries
    case .object: objectEntries
    }
  }

  private static let bucketEntries = bucketSubresources + bucketSettings + plainBucketEntries
  private static let objectEntries = objectSubresources + uploads + plainObjectEntries

  private static let serviceEntries: [Entry] = [
    // Each bucket is shown only to a client that may list it.
    Entry(
      "GET", options: ["bucket-region", "continuation-token", "max-buckets", "prefix"], requires: .checkedByHandler,
      publicUse: .currentVersion,
      parse: { reader throws(S3Error) in .listBuckets(try S3BucketListing(reader.query)) })
  ]

  private static let bucketSubresources: [Entry] = [
    Entry(
      "GET", query: "acl", requires: .permission(.list), publicUse: .never, traits: .concernsRules,
      parse: { _ in .getACL }),
    Entry(
      "PUT", query: "acl", requires: .permission(.write), publicUse: .never, traits: .concernsRules,
      parse: { .putACL(canned: $0.head.fields["x-amz-acl"]) }),
    Entry(
      "GET", query: "tagging", requires: .permission(.list), publicUse: .never,
      parse: { _ in .getBucketTagging }),
    Entry(
      "PUT", query: "tagging", requires: .permission(.write), publicUse: .never,
      parse: { _ in .putBucketTagging }),
    Entry(
      "DELETE", query: "tagging", requires: .permission(.write), publicUse: .never,
      parse: { _ in .deleteBucketTagging }),
    Entry(
      "GET", query: "uploads", options: ["max-uploads", "upload-id-marker"], requires: .permission(.list),
      publicUse: .never,
      parse: { reader throws(S3Error) in .listUploads(try S3UploadListing(reader.query)) }),
    Entry(
      "POST", query: "delete", requires: .anyKey(.delete), publicUse: .currentVersion, traits: .hasLargeDocument,
      parse: { _ in .deleteObjects }),
  ]

  private static let bucketSettings: [Entry] =
    S3BucketSetting.allCases.map(entryForGet)
    + S3BucketSetting.allCases.filter { $0 != .location && $0 != .policyStatus }.map(entryForPut)
    + deletableSettings.map(entryForDelete)

  private static let plainBucketEntries: [Entry] = [
    // The digests reveal when other keys change, so `list` alone is not enough.
    Entry(
      "GET", query: SlotsRequest.parameter, requires: .listAndStatus, publicUse: .never,
      parse: { reader throws(S3Error) in .listSlots(try reader.slotsRequest()) }),
    Entry(
      "GET", query: SiteRequest.parameter, requires: .permission(.list), publicUse: .always,
      parse: { reader in
        let request = reader.query[SiteRequest.parameter].flatMap(SiteRequest.init) ?? .identity
        return .describeSite(request, prefix: reader.query.bytes("prefix") ?? [])
      }),
    Entry(
      "GET", options: listingOptions, requires: .permission(.list), publicUse: .always,
      parse: { reader throws(S3Error) in .listObjects(try S3ObjectListing(reader.query)) }),
    Entry(
      "HEAD", requires: .permission(.list), publicUse: .currentVersion,
      parse: { _ in .headBucket }),
    // More is required only if the bucket does not exist.
    Entry(
      "PUT", requires: .anyKey(.create), publicUse: .currentVersion,
      parse: { _ in .createBucket }),
    Entry(
      "DELETE", requires: .permission(.delete), publicUse: .never,
      parse: { _ in .deleteBucket }),
    // The handler converts the form to a PUT of an object, which is checked like any other.
    Entry(
      "POST", requires: .checkedByHandler, publicUse: .currentVersion,
      parse: { reader throws(S3Error) in try reader.postObject() }),
  ]

  private static let objectSubresources: [Entry] = [
    Entry(
      "GET", query: "acl", requires: .permission(.read), publicUse: .never, traits: .takesVersion,
      parse: { _ in .getACL }),
    Entry(
      "PUT", query: "acl", requires: .permission(.write), publicUse: .never, traits: .takesVersion,
      parse: { .putACL(canned: $0.head.fields["x-amz-acl"]) }),
    Entry(
      "GET", query: "tagging", requires: .permission(.read), publicUse: .always, traits: .takesVersion,
      parse: { _ in .getObjectTagging }),
    Entry(
      "PUT", query: "tagging", requires: .permission(.write), publicUse: .currentVersion,
      traits: [.takesVersion, .usedByFollower],
      parse: { _ in .putObjectTagging }),
    Entry(
      "DELETE", query: "tagging", requires: .permission(.write), publicUse: .currentVersion, traits: .takesVersion,
      parse: { _ in .deleteObjectTagging }),
    Entry(
      "GET", query: "retention", requires: .permission(.read), publicUse: .never, traits: .takesVersion,
      parse: { _ in .getLock(.retention) }),
    Entry(
      "PUT", query: "retention", requires: .permission(.write), publicUse: .never,
      traits: [.takesVersion, .usedByFollower],
      parse: { _ in .putLock(.retention) }),
    Entry(
      "GET", query: "legal-hold", requires: .permission(.read), publicUse: .never, traits: .takesVersion,
      parse: { _ in .getLock(.legalHold) }),
    Entry(
      "PUT", query: "legal-hold", requires: .permission(.write), publicUse: .never,
      traits: [.takesVersion, .usedByFollower],
      parse: { _ in .putLock(.legalHold) }),
    Entry(
      "GET", query: "attributes", requires: .permission(.read), publicUse: .always, traits: .takesVersion,
      parse: { reader throws(S3Error) in .objectAttributes(try reader.attributesRequest()) }),
  ]

  private static let uploads: [Entry] = [
    Entry(
      "POST", query: "uploads", requires: .permission(.create), publicUse: .currentVersion,
      traits: [.acceptsLock, .createsObject, .storesOtherBytes],
      parse: { reader throws(S3Error) in try reader.createUpload() }),
    Entry(
      "PUT", query: "uploadId", options: ["partNumber"], requires: .permission(.create), publicUse: .unlessLocking,
      traits: [.acceptsLock, .mayTakeLong, .storesOtherBytes],
      parse: { reader throws(S3Error) in try reader.copyPart() }),
    Entry(
      "PUT", query: "uploadId", options: ["partNumber"], requires: .permission(.create), publicUse: .currentVersion,
      traits: .acceptsLock,
      parse: { reader throws(S3Error) in .uploadPart(number: try reader.partNumber(), uploadID: reader.uploadID) }),
    Entry(
      "GET", query: "uploadId", options: ["encoding-type", "max-parts", "part-number-marker"],
      requires: .permission(.create), publicUse: .currentVersion,
      parse: { reader throws(S3Error) in .listParts(try S3PartListing(uploadID: reader.uploadID, reader.query)) }),
    Entry(
      "POST", query: "uploadId", requires: .permission(.create), publicUse: .currentVersion,
      traits: [.acceptsLock, .mayTakeLong, .hasLargeDocument],
      parse: { .completeUpload(uploadID: $0.uploadID) }),
    Entry(
      "DELETE", query: "uploadId", requires: .permission(.create), publicUse: .currentVersion,
      traits: .allowedWhileFollowing,
      parse: { .abortUpload(uploadID: $0.uploadID) }),
  ]

  private static let plainObjectEntries: [Entry] = [
    Entry(
      "GET", options: readingOptions, requires: .permission(.read), publicUse: .always, traits: .takesVersion,
      parse: { reader throws(S3Error) in .getObject(try reader.readOptions()) }),
    Entry(
      "HEAD", options: readingOptions, requires: .permission(.read), publicUse: .always, traits: .takesVersion,
      parse: { reader throws(S3Error) in .headObject(try reader.readOptions()) }),
    Entry(
      "PUT", requires: .permission(.create), publicUse: .unlessLocking,
      traits: [.acceptsLock, .createsObject, .mayTakeLong, .storesOtherBytes],
      parse: { reader throws(S3Error) in try reader.copyObject() }),
    Entry(
      "PUT", requires: .permission(.create), publicUse: .currentVersion, traits: [.acceptsLock, .createsObject],
      parse: { reader throws(S3Error) in try reader.putObject() }),
    Entry(
      "DELETE", requires: .deleteOrPurge, publicUse: .currentVersion, traits: .takesVersion,
      parse: { _ in .deleteObject }),
  ]

  /// Client libraries request a bucket's location before anything else, so a public rule opens that one setting.
  private static func entryForGet(_ setting: S3BucketSetting) -> Entry {
    Entry(
      "GET", query: setting.rawValue, requires: setting == .location ? .listUnlessPublic : .permission(.list),
      publicUse: setting == .location ? .always : .never, traits: traits(of: setting)
    ) { _ in .bucketSetting(setting) }
  }

  private static func entryForPut(_ setting: S3BucketSetting) -> Entry {
    Entry(
      "PUT", query: setting.rawValue, requires: .permission(.write), publicUse: .never,
      traits: traits(of: setting).union(setting == .lifecycle ? .hasLargeDocument : [])
    ) { _ in .putBucketSetting(setting) }
  }

  private static func entryForDelete(_ name: String) -> Entry {
    let setting = S3BucketSetting(rawValue: name)
    return Entry(
      "DELETE", query: name, requires: .permission(.write), publicUse: .never, traits: setting.map(traits) ?? []
    ) { _ in .deleteBucketSetting(setting) }
  }

  private static func traits(of setting: S3BucketSetting) -> S3ActionProfile.Traits {
    switch setting {
    case .lifecycle, .cors, .policy, .policyStatus, .publicAccessBlock, .versioning, .objectLock: .concernsRules
    case .location, .logging, .notification, .requestPayment, .accelerate, .encryption, .website, .replication,
      .ownershipControls:
      []
    }
  }

  /// The settings of a bucket that S3 can delete.
  static let deletableSettings = [
    "analytics", "cors", "encryption", "intelligent-tiering", "inventory", "lifecycle", "metadataConfiguration",
    "metadataTable", "metrics", "ownershipControls", "policy", "publicAccessBlock", "replication", "website",
  ]

  private static let listingOptions = [
    "continuation-token", "delimiter", "encoding-type", "fetch-owner", "key-marker", "list-type", "marker", "max-keys",
    "prefix", "start-after", "version-id-marker", "versions",
  ]
  private static let readingOptions = [
    "partNumber", "response-cache-control", "response-content-disposition", "response-content-encoding",
    "response-content-language", "response-content-type", "response-expires",
  ]
}
