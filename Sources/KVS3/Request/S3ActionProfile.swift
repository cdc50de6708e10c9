import KVCore

/// The rights that an S3 action requires, and the traits that affect how it is served. Each entry of `S3ActionTable`
/// has one profile, which the gateway consults instead of switching over the action.
package struct S3ActionProfile: Equatable, Sendable {
  /// The permissions that the caller must have. A copy additionally requires `read` on its source.
  package enum Requirement: Equatable, Sendable {
    /// The permission on the object or bucket that the request names, or on the prefix that it lists.
    case permission(Permission)
    /// `delete` on the object, or `purge` if the request removes a version.
    case deleteOrPurge
    /// `list` on the listed prefix, and `status`.
    case listAndStatus
    /// `list` on the bucket, unless a public rule opens some of its keys.
    case listUnlessPublic
    /// The permission on at least one key of the bucket. The handler checks the rest once it has the request's
    /// document.
    case anyKey(Permission)
    /// No permission is checked in advance: the handler must check everything that it reveals or changes.
    case checkedByHandler
  }

  /// Whether a public rule can grant the required permissions. Such a rule opens objects, but not the bucket itself,
  /// locks, or the uploads of other clients.
  package enum PublicUse: Equatable, Sendable {
    case never
    /// A public rule suffices, unless the request sets a lock or addresses a version.
    case currentVersion
    /// A public rule suffices, unless the request sets a lock. The gateway checks a read of an old version further.
    case unlessLocking
    /// A public rule suffices. The gateway checks a read of an old version further.
    case always
  }

  /// Properties that only some actions have.
  package struct Traits: OptionSet, Sendable {
    package let rawValue: UInt16

    package init(rawValue: UInt16) { self.rawValue = rawValue }

    /// `versionId=` selects the version that the action applies to.
    package static let takesVersion = Traits(rawValue: 1 << 0)
    /// The action reads or sets the bucket's rules, so `manage` can replace the required permissions.
    package static let concernsRules = Traits(rawValue: 1 << 1)
    /// A follower of another store may use the action on the objects that it maintains.
    package static let usedByFollower = Traits(rawValue: 1 << 2)
    /// Any client may use the action on an object that follows another store, although its method is not a read.
    package static let allowedWhileFollowing = Traits(rawValue: 1 << 3)
    /// The headers that set a lock are accepted. Some libraries repeat those of an upload with its parts and
    /// completion.
    package static let acceptsLock = Traits(rawValue: 1 << 4)
    /// The action creates an object, so an access list in its headers must be checked.
    package static let createsObject = Traits(rawValue: 1 << 5)
    /// The action processes all bytes of an object. Its response is a document, which may begin before the work is
    /// done.
    package static let mayTakeLong = Traits(rawValue: 1 << 6)
    /// The bytes of the object or part do not come from the request's body.
    package static let storesOtherBytes = Traits(rawValue: 1 << 7)
    /// The request's document lists many objects, parts or rules, and therefore has a higher size limit.
    package static let hasLargeDocument = Traits(rawValue: 1 << 8)
  }

  package let requirement: Requirement
  package let publicUse: PublicUse
  let traits: Traits

  /// The profile of `S3Action.notImplemented`, whose handler only reports an error.
  static let notImplemented = S3ActionProfile(requirement: .checkedByHandler, publicUse: .currentVersion, traits: [])

  /// The profile of `S3Action.tokenService`, whose handler verifies the signature once it has the body.
  static let tokenService = S3ActionProfile(requirement: .checkedByHandler, publicUse: .never, traits: [])

  package func has(_ trait: Traits) -> Bool { traits.contains(trait) }
}

/// The arguments of an action that affect access checks, apart from the bucket, key and version that the request names.
package struct S3Operands: Sendable {
  /// The prefix of a listing, within the bucket.
  package var listedPrefix: [UInt8] = []
  package var listsVersions = false
  /// The object that is copied.
  package var source: S3Copy?
  /// The ID of the existing upload that is changed or ended.
  package var changedUploadID: String?
  /// Whether the request chooses headers of its response.
  package var overridesResponse = false
}

extension S3Action {
  /// The arguments that affect access checks. The switch has no `default`, so that every new action must state them.
  package var operands: S3Operands {
    switch self {
    case .listObjects(let listing): S3Operands(listedPrefix: listing.prefix, listsVersions: listing.form == .versions)
    case .listSlots(let request): S3Operands(listedPrefix: request.prefix)
    case .describeSite(_, let prefix): S3Operands(listedPrefix: prefix)
    case .getObject(let reading), .headObject(let reading): S3Operands(overridesResponse: !reading.overrides.isEmpty)
    case .copyObject(let copy): S3Operands(source: copy)
    case .copyPart(let copy, _, let id): S3Operands(source: copy, changedUploadID: id)
    case .uploadPart(_, let id), .completeUpload(let id), .abortUpload(let id): S3Operands(changedUploadID: id)
    case .listBuckets, .createBucket, .headBucket, .deleteBucket, .bucketSetting, .putBucketSetting,
      .deleteBucketSetting, .getBucketTagging, .putBucketTagging, .deleteBucketTagging, .deleteObjects, .putObject,
      .postObject, .deleteObject, .objectAttributes, .getObjectTagging, .putObjectTagging, .deleteObjectTagging,
      .getLock, .putLock, .createUpload, .listParts, .listUploads, .getACL, .putACL, .tokenService,
      .notImplemented:
      S3Operands()
    }
  }
}
