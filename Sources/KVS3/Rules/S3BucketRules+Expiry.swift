import KVCore
import KVHTTP

/// Converts between a bucket's lifecycle configuration and its rules.
///
/// S3 counts whole days. A rule set by kvctl is shown with its days rounded up and its exact time span in its ID. If a
/// client puts it back with the same ID and days, it keeps the exact span. Under any other ID, the days apply as
/// stated.
extension S3BucketRules {
  /// Replaces the bucket's expiry rules; nil removes them.
  package func setLifecycle(_ lifecycle: S3Lifecycle?, in settings: inout SharedSettings) throws(S3Error) {
    let byID = Dictionary(all(in: settings).filter { $0.expiry != nil }.map { (lifecycleID(of: $0), $0) }) { first, _ in
      first
    }
    var rules = lifecycle?.rules ?? []
    for (index, rule) in rules.enumerated() {
      guard let id = rule.name, id.hasPrefix(Self.kvctlIDPrefix) else { continue }
      guard let present = byID[id] else { throw Self.staleID(id) }
      rules[index] = restoring(present, in: rule)
    }
    settings.replaceRules(where: { contains($0) && $0.expiry != nil }, by: rules)
    activateMarkerRules(in: &settings)
  }

  /// Sets `removesLoneMarkers` on the delete-marker rules once the bucket has versioning. Until then the flag is unset,
  /// so that the rules do not count as rules about versions.
  func activateMarkerRules(in settings: inout SharedSettings) {
    guard versioningRule(in: settings) != nil else { return }
    let rules = all(in: settings).compactMap { rule -> PrefixRule? in
      guard var expiry = rule.expiry else { return nil }
      if !expiry.hasTimeLimit { expiry.removesLoneMarkers = true }
      return PrefixRule(prefix: rule.prefix, name: rule.name, .expiry(expiry))
    }
    settings.replaceRules(where: { contains($0) && $0.expiry != nil }, by: rules)
  }

  /// Returns the rule that a client has put back, with the exact values of `present` restored wherever the client
  /// changed nothing.
  private func restoring(_ present: PrefixRule, in wanted: PrefixRule) -> PrefixRule {
    guard let old = present.expiry, var expiry = wanted.expiry else { return wanted }
    let isSamePrefix = wanted.prefix == prefix + shownPrefix(of: present).utf8
    // If the filter has changed, the days apply as stated: the exact time span may be far shorter.
    guard isSamePrefix, expiry.tags == old.tags, expiry.largerThanBytes == old.largerThanBytes,
      expiry.smallerThanBytes == old.smallerThanBytes
    else { return PrefixRule(prefix: isSamePrefix ? present.prefix : wanted.prefix, .expiry(expiry)) }
    if case .after(let seconds) = old.moment, expiry.moment == .after(seconds: Self.roundedUp(seconds)) {
      expiry.moment = old.moment
    }
    if expiry.uploadSeconds == old.uploadSeconds.map(Self.roundedUp) { expiry.uploadSeconds = old.uploadSeconds }
    expiry.hasBarePrefix = old.hasBarePrefix
    return expiry == old ? present : PrefixRule(prefix: present.prefix, .expiry(expiry))
  }

  /// Returns the rule of kvctl that an entry of another cluster's lifecycle configuration stands for, with its exact
  /// time span and prefix. Returns nil if the entry's ID is not the one that this bucket would give that rule.
  package func exactExpiryRule(behind shown: PrefixRule) -> PrefixRule? {
    guard let id = shown.name, var expiry = shown.expiry, id.hasPrefix(Self.kvctlIDPrefix),
      case let span = id.dropFirst(Self.kvctlIDPrefix.count).prefix(while: { $0 != ":" }),
      let seconds = try? Expiry.seconds(in: String(span)), expiry.moment == .after(seconds: Self.roundedUp(seconds))
    else { return nil }
    expiry.moment = .after(seconds: seconds)
    return [shown.prefix, prefix(inKvctlID: id, after: ["\(span)"])].compactMap(\.self)
      .map { PrefixRule(prefix: $0, .expiry(expiry)) }.first { lifecycleID(of: $0) == id }
  }

  private static func days(_ seconds: Int) -> Int { (seconds + S3Lifecycle.daySeconds - 1) / S3Lifecycle.daySeconds }

  private static func roundedUp(_ seconds: Int) -> Int { days(seconds) * S3Lifecycle.daySeconds }

  private func lifecycleID(of rule: PrefixRule) -> String {
    guard case .after(let seconds) = rule.expiry?.moment else { return rule.name ?? kvctlID(of: rule) }
    // kvctl keeps the name of a rule whose time span it changes.
    if let name = rule.name, seconds == Self.roundedUp(seconds) { return name }
    let units = [(S3Lifecycle.daySeconds, "d"), (3600, "h"), (60, "min")]
    let (length, unit) = units.first { seconds.isMultiple(of: $0.0) } ?? (1, "s")
    return kvctlID(of: rule, saying: ["\(seconds / length)\(unit)"])
  }

  /// Returns the response to GetBucketLifecycleConfiguration.
  package func lifecycleDocument(_ settings: SharedSettings) throws(S3Error) -> [UInt8] {
    var rules = all(in: settings).filter { $0.expiry != nil }[...]
    guard !rules.isEmpty else { throw S3Error(.noSuchLifecycleConfiguration) }
    return XMLWriter.document("LifecycleConfiguration") { writer in
      while let rule = rules.popFirst(), var expiry = rule.expiry {
        let removesMarkers = !expiry.hasTimeLimit
        if removesMarkers, rule.name != nil, rules.first?.name == rule.name {
          expiry = rules.removeFirst().expiry ?? expiry
        }
        writer.element("Rule") { writer in
          writer.element("ID", lifecycleID(of: rule))
          writer.filter(shownPrefix(of: rule), expiry)
          writer.element("Status", expiry.isEnabled ? "Enabled" : "Disabled")
          switch expiry.moment {
          case .after(let seconds): writer.element("Expiration") { $0.element("Days", Self.days(seconds)) }
          case .at(let date): writer.element("Expiration") { $0.element("Date", date) }
          case nil where removesMarkers: writer.element("Expiration") { $0.element("ExpiredObjectDeleteMarker", true) }
          case nil: break
          }
          if let seconds = expiry.oldVersionSeconds {
            writer.element("NoncurrentVersionExpiration") { writer in
              if seconds != S3Lifecycle.immediateExpirySeconds { writer.element("NoncurrentDays", Self.days(seconds)) }
              if let count = expiry.newerVersionCount { writer.element("NewerNoncurrentVersions", count) }
            }
          }
          guard let seconds = expiry.uploadSeconds else { return }
          writer.element("AbortIncompleteMultipartUpload") { $0.element("DaysAfterInitiation", Self.days(seconds)) }
        }
      }
    }
  }
}

extension XMLWriter {
  fileprivate mutating func filter(_ prefix: String, _ expiry: Expiry) {
    if expiry.hasBarePrefix, expiry.conditionCount == 0 {
      return prefix.isEmpty ? element("Filter", "") : element("Prefix", prefix)
    }
    let isSingle = expiry.conditionCount + (prefix.isEmpty ? 0 : 1) <= 1
    func conditions(_ writer: inout XMLWriter) {
      // OpenTofu waits until it reads back what it wrote, and it writes an empty prefix unless there is a single
      // condition.
      if !isSingle || expiry.conditionCount == 0 { writer.element("Prefix", prefix) }
      for tag in expiry.tags {
        writer.element("Tag") { writer in
          writer.element("Key", tag.name)
          writer.element("Value", tag.value)
        }
      }
      if let bytes = expiry.largerThanBytes { writer.element("ObjectSizeGreaterThan", bytes) }
      if let bytes = expiry.smallerThanBytes { writer.element("ObjectSizeLessThan", bytes) }
    }
    element("Filter") { isSingle ? conditions(&$0) : $0.element("And", conditions) }
  }
}
