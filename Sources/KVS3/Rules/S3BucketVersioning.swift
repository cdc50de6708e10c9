import KVCore

/// A requested change of a bucket's versioning or Object Lock configuration.
package enum S3VersioningChange: Equatable, Sendable {
  /// Enables or suspends versioning; nil if the document states no status.
  case status(isEnabled: Bool?)
  /// Enables Object Lock, and replaces the default retention.
  case locks(BucketVersioning.DefaultRetention?)

  private static let yearDays = 365

  /// Reads the document of PutBucketVersioning.
  package init(versioning document: XMLElement) throws(S3Error) {
    guard document["ExcludedPrefixes"] == nil, try document.boolean("ExcludeFolders") != true else {
      throw S3Error(
        .notImplemented,
        "versioning cannot exclude prefixes or folders; give them a lifecycle rule with NoncurrentVersionExpiration")
    }
    try document.check(isNamed: ["VersioningConfiguration"], holdsOnly: ["Status", "MfaDelete", "ExcludeFolders"])
    if try document.choice("MfaDelete", ["Enabled": true, "Disabled": false]) == true {
      throw S3Error(.notImplemented, "MfaDelete is not implemented; give purge only to keys that may remove versions")
    }
    self = .status(isEnabled: try document.choice("Status", ["Enabled": true, "Suspended": false]))
  }

  /// Reads the document of PutObjectLockConfiguration.
  package init(locks document: XMLElement) throws(S3Error) {
    try document.check(isNamed: ["ObjectLockConfiguration"], holdsOnly: ["ObjectLockEnabled", "Rule"])
    guard try document.leaf("ObjectLockEnabled")?.trimmedText == "Enabled" else {
      throw S3Error(.malformedXML, "ObjectLockEnabled must be Enabled: Object Lock cannot be turned off")
    }
    try document["Rule"]?.check(holdsOnly: ["DefaultRetention"])
    self = .locks(try document["Rule"]?["DefaultRetention"].map(Self.retention))
  }

  private static func retention(_ element: XMLElement) throws(S3Error) -> BucketVersioning.DefaultRetention {
    try element.check(holdsOnly: ["Mode", "Days", "Years"])
    let (days, years) = (try element.leaf("Days")?.trimmedText, try element.leaf("Years")?.trimmedText)
    guard let mode = try element.choice("Mode", VersionLock.Mode.byS3Name), days == nil || years == nil,
      let count = (days ?? years).flatMap({ Int($0) })
    else { throw S3Error(.malformedXML, "a DefaultRetention needs a Mode, and a number of either Days or Years") }
    let (unitDays, daysMax) = (years == nil ? 1 : yearDays, BucketVersioning.DefaultRetention.daysMax)
    guard (1...daysMax / unitDays).contains(count) else {
      throw S3Error(
        .invalidRetentionPeriod, "a default retention has 1 to \(daysMax) days, or 1 to \(daysMax / yearDays) years")
    }
    return BucketVersioning.DefaultRetention(mode, days: count * unitDays, isInYears: years != nil)
  }

  /// Returns the bucket's state after the change. Nil means that the bucket has never had versioning.
  package func applied(to present: BucketVersioning?) throws(S3Error) -> BucketVersioning? {
    switch self {
    case .status(nil): return present
    case .status(let isEnabled?):
      guard present?.hasLocks == true else { return BucketVersioning(isEnabled: isEnabled) }
      guard isEnabled else { throw S3Error(.invalidBucketState, "a bucket with Object Lock cannot suspend versioning") }
      return present
    case .locks(let retention):
      guard present?.isEnabled == true else {
        throw S3Error(.invalidBucketState, "Object Lock needs versioning; enable that first")
      }
      return BucketVersioning(isEnabled: true, hasLocks: true, defaultRetention: retention)
    }
  }

  fileprivate static func write(_ retention: BucketVersioning.DefaultRetention, to writer: inout XMLWriter) {
    writer.element("DefaultRetention") { writer in
      writer.element("Mode", retention.mode.s3Name)
      writer.element(retention.isInYears ? "Years" : "Days", retention.days / (retention.isInYears ? yearDays : 1))
    }
  }
}

/// A bucket's versioning and Object Lock, which are one rule.
extension S3BucketRules {
  /// Returns the bucket's versioning rule, or nil if it has never had versioning.
  package func versioningRule(in settings: SharedSettings) -> PrefixRule? { settings.rules.first(where: isVersioning) }

  private func isVersioning(_ rule: PrefixRule) -> Bool { rule.versioning != nil && rule.prefix == prefix }

  /// Applies a change to the versioning rule. A new rule gets `name`, which distinguishes it from the rule of an
  /// earlier bucket with the same name.
  package func change(_ change: S3VersioningChange, name: String, in settings: inout SharedSettings) throws(S3Error) {
    let present = versioningRule(in: settings)
    guard let state = try change.applied(to: present?.versioning) else { return }
    set(state, name: present?.name ?? name, in: &settings)
  }

  /// Enables Object Lock for a new bucket. A default retention that was set since an earlier attempt is preserved.
  package func enableObjectLock(name: String, in settings: inout SharedSettings) {
    let retention = versioningRule(in: settings)?.versioning?.defaultRetention
    set(BucketVersioning(isEnabled: true, hasLocks: true, defaultRetention: retention), name: name, in: &settings)
  }

  private func set(_ state: BucketVersioning, name: String, in settings: inout SharedSettings) {
    settings.replaceRules(where: isVersioning, by: [PrefixRule(prefix: prefix, name: name, .versioning(state))])
    activateMarkerRules(in: &settings)
  }

  /// Returns the response to GetBucketVersioning.
  package func versioningDocument(_ settings: SharedSettings) -> [UInt8] {
    let status = versioningRule(in: settings)?.versioning.map { $0.isEnabled ? "Enabled" : "Suspended" }
    return XMLWriter.document("VersioningConfiguration") { $0.element("Status", ifPresent: status) }
  }

  /// Returns the response to GetObjectLockConfiguration.
  package func locksDocument(_ settings: SharedSettings) throws(S3Error) -> [UInt8] {
    guard let state = versioningRule(in: settings)?.versioning, state.hasLocks else {
      throw S3Error(.objectLockConfigurationNotFound)
    }
    return XMLWriter.document("ObjectLockConfiguration") { writer in
      writer.element("ObjectLockEnabled", "Enabled")
      if let retention = state.defaultRetention {
        writer.element("Rule") { S3VersioningChange.write(retention, to: &$0) }
      }
    }
  }
}

extension SharedSettings {
  /// Returns a bucket's versioning state, or nil if it has never had versioning. Called for every S3 request, so it
  /// must not allocate.
  package func versioning(ofBucket name: String) -> BucketVersioning? {
    rules.first { $0.versioning != nil && $0.prefix.dropLast().elementsEqual(name.utf8) }?.versioning
  }
}
