import KVCore

/// An entry of a listing of versions: the versions of one key, or a common prefix.
enum VersionListEntry {
  case history(ListedVersions)
  case group([UInt8])

  var key: [UInt8] {
    switch self {
    case .history(let history): history.key
    case .group(let prefix): prefix
    }
  }

  var isIncomplete: Bool { if case .history(let history) = self { history.isIncomplete } else { false } }

  /// Merges a page of current values with a later page of old versions and delete markers, in the order of the keys.
  static func merged(_ currents: ListPage, _ olds: ListPage) -> [VersionListEntry] {
    var (histories, groups) = ([[UInt8]: ListedVersions](), Set<[UInt8]>())
    for entry in currents.entries {
      switch entry {
      case .group(let prefix): groups.insert(prefix)
      case .value(let value): histories[value.key] = ListedVersions(key: value.key, current: value)
      }
    }
    for entry in olds.entries {
      guard case .value(var value) = entry else {
        groups.insert(Key.unescaped(oldVersionsName: entry.name))
        continue
      }
      guard let (key, number) = (try? Key(value.key))?.clientKeyAndVersion else { continue }
      value.key = key.bytes
      if let number { value.addVersionRecordIfMissing(number) }
      histories[key.bytes, default: ListedVersions(key: key.bytes)].add(value, number)
    }
    return (histories.values.map(Self.history) + groups.map(Self.group))
      .sorted { $0.key.lexicographicallyPrecedes($1.key) }
  }
}

/// The versions of one key, as far as they were listed.
struct ListedVersions {
  let key: [UInt8]
  var current: ListedValue?
  var olds: [VersionID: ListedValue] = [:]
  /// A value from before versioning that a delete marker has replaced between the two listings.
  var deletedUnnumbered: ListedValue?

  /// Whether a version may be missing that existed throughout the listings. Its ID is unknown, so the key must be
  /// listed again.
  var isIncomplete: Bool {
    guard let deleted = deletedUnnumbered else { return false }
    return !olds.values.contains { $0.isOldVersion(ofUnnumbered: deleted) }
  }

  /// Adds an entry from the listing of old versions and delete markers.
  mutating func add(_ value: ListedValue, _ number: VersionID?) {
    if let number = number ?? value.versionRecord.flatMap({ $0.replacedAtMilliseconds == nil ? nil : $0.number }) {
      olds[number] = value
      // A value that predates versioning has been given a version ID since the first listing.
      if let first = current, value.isOldVersion(ofUnnumbered: first) { current = nil }
    } else if let first = exchange(&current, with: value) {
      // The marker was written after the first listing, and the value that it replaced may not be among the old
      // versions yet.
      if let number = first.versionRecord?.number { olds[number] = first } else { deletedUnnumbered = first }
    }
  }
}

extension ListedValue {
  /// Returns whether this old version is the value `first`, which had no version ID when it was listed.
  fileprivate func isOldVersion(ofUnnumbered first: ListedValue) -> Bool {
    first.versionRecord == nil && versionRecord?.isNull == true
      && (first.checksum, first.modifiedAt) == (checksum, modifiedAt)
  }
}
