import KVHTTP

/// How rules are shown, by kvctl and the page alike.
extension PrefixRule {
  /// The kinds of effects. Programs rely on the raw values.
  package enum Kind: String, CaseIterable, Sendable {
    case expiry
    case publicAccess = "public"
    case denial = "not-public"
    case origins
    case keep
    case versioning
    case following = "follow"
    case size

    /// Those that `kvctl rule` sets and removes. Only S3 sets a bucket's versioning, which ends with the bucket.
    package static let removable: Set<Kind> = [.expiry, .publicAccess, .origins, .keep, .following, .size]
  }

  package var kind: Kind {
    switch effect {
    case .expiry: .expiry
    case .publicAccess: .publicAccess
    case .denial: .denial
    case .origins: .origins
    case .keep: .keep
    case .versioning: .versioning
    case .following: .following
    case .size: .size
    }
  }

  /// What it does, in words that are safe for a terminal.
  package var text: String {
    let words =
      switch effect {
      case .expiry(let expiry): expiry.text
      case .publicAccess(let access): "public: \(access.text)"
      case .denial(let access): "not public: \(access.text)"
      case .origins(let allowed):
        "origins: \(allowed.origins.joined(separator: " "))"
          + (allowed.methods == AllowedOrigins.allMethods ? "" : " (\(allowed.methods.joined(separator: ", ")))")
      case .keep(let seconds): "keeps replaced and deleted values for \(Quantity.span(seconds: seconds))"
      case .versioning(let versioning): versioning.text
      case .size(let bytes): "size \(Quantity.bytes(bytes))"
      case .following(let following):
        "follows \(following.source)\(following.sinceMilliseconds == nil ? "" : " for good"): other clients cannot write"
      }
    return PrintableText.escape(Array(words.utf8))
  }

  /// An entry of the answer to `GET /?rules`.
  package func json(with use: SizeUse? = nil) -> JSONObject {
    var object = JSONObject()
    object.add("prefix", String(decoding: PercentCoding.encode(prefix), as: UTF8.self))
    object.add("kind", kind.rawValue)
    object.add("text", text + (use.map { ", \($0.usedText) used" } ?? ""))
    if let name { object.add("name", name) }
    if case .after(let seconds) = expiry?.moment { object.add("seconds", seconds) }
    if let expiry, expiry.isEnabled, let seconds = expiry.oldVersionSeconds {
      object.add("old_version_seconds", seconds)
    }
    if let keepSeconds { object.add("seconds", keepSeconds) }
    if let versioning { object.add("state", versioning.isEnabled ? "enabled" : "suspended") }
    if let publicAccess { object.add("permissions", publicAccess.names.joined(separator: ",")) }
    if let pattern = (publicAccess ?? denial)?.pattern { object.add("pattern", pattern.text) }
    if let origins { object.add("origins", origins.origins.joined(separator: " ")) }
    if let size { object.add("bytes", size.bytes) }
    if let use { object.add("used", use.usedBytes) }
    if use?.isComplete == false { object.add("incomplete", 1) }
    if let following { object.add("source", following.source) }
    if let since = following?.sinceMilliseconds { object.add("since", HTTPDate.timestamp(milliseconds: since)) }
    return object
  }
}

extension BucketVersioning {
  fileprivate var text: String {
    let standard = defaultRetention.map { ", by default \($0.mode) for \(Quantity.span(seconds: $0.days * 86_400))" }
    return "S3 versioning is \(isEnabled ? "enabled" : "suspended")\(hasLocks ? ", with locks" : "")\(standard ?? "")"
  }
}

extension PublicAccess {
  /// The names of its permissions, in their usual order.
  var names: [String] { Permission.allCases.filter(permissions.contains).map(\.rawValue) }

  var text: String {
    let keys = pattern.map { $0 == .nothingMore ? ", only this key" : ", if followed by \($0.text)" }
    return names.joined(separator: ", ") + (isOfVersions ? " old versions" : "") + (keys ?? "")
  }
}

extension Expiry {
  /// Whether only some of the values below the prefix expire.
  package var isFiltered: Bool { !tags.isEmpty || largerThanBytes != nil || smallerThanBytes != nil }

  fileprivate var text: String {
    var conditions = tags.map { "tagged \($0.name)=\($0.value)" }
    if let largerThanBytes { conditions.append("larger than \(Quantity.exactBytes(largerThanBytes))") }
    if let smallerThanBytes { conditions.append("smaller than \(Quantity.exactBytes(smallerThanBytes))") }
    let condition = conditions.isEmpty ? "" : " if \(conditions.listed)"
    var parts: [String] = []
    if case .after(let seconds) = moment {
      parts.append("expires after \(Quantity.span(seconds: seconds))\(condition)")
    }
    if case .at(let date) = moment { parts.append("expires at \(date.timestamp)\(condition)") }
    if let oldVersionSeconds {
      let exception = newerVersionCount.map { ", except the newest \($0)" } ?? ""
      parts.append("old versions expire after \(Quantity.span(seconds: oldVersionSeconds))\(condition)\(exception)")
    }
    if removesLoneMarkers == true { parts.append("delete markers without versions are removed") }
    if let uploadSeconds { parts.append("uploads are aborted after \(Quantity.span(seconds: uploadSeconds))") }
    return (isEnabled ? "" : "disabled: ") + (parts.isEmpty ? "expires nothing" : parts.joined(separator: "; "))
  }
}

extension Quantity {
  /// A time span exactly, as `TimeSpan` reads it: `7d`, `1h 30min`.
  package static func span(seconds: Int) -> String {
    terms(of: seconds, ["d", "h", "min", "s"]).map { "\($0)\($1)" }.joined(separator: " ")
  }

  /// The same in words: `7 days`, `1 hour and 30 minutes`.
  package static func spanInWords(seconds: Int) -> String {
    terms(of: seconds, ["day", "hour", "minute", "second"]).map { Counted($0, $1).description }.listed
  }

  private static func terms(of seconds: Int, _ units: [String]) -> [(Int, String)] {
    let terms = Array(zip([seconds / 86_400, seconds / 3600 % 24, seconds / 60 % 60, seconds % 60], units))
    return seconds == 0 ? terms.suffix(1) : terms.filter { $0.0 > 0 }
  }
}
