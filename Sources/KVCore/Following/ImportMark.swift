import KVHTTP

/// Marks a value as imported. The mark depends on the source, the key and the time, so it is not valid on a copy that a
/// client makes.
package struct ImportMark: Equatable, Sendable, CustomStringConvertible {
  /// The name of the mark's property in the `Kvnode-S3` field.
  package static let name = "origin"

  private let originHash: VersionWriter
  /// The time of the value at the source, in milliseconds since 1970.
  package let storedAtMilliseconds: Int64

  /// `source` is the host and port of the other store.
  package init(source: String, key: [UInt8], storedAtMilliseconds: Int64) {
    originHash = VersionWriter(tokenName: "\(source)/\(Hexadecimal.digits(key))")
    self.storedAtMilliseconds = storedAtMilliseconds
  }

  /// Parses the format of `description`.
  package init?(_ text: some StringProtocol) {
    let words = text.split(separator: ",")
    guard words.count == 2, let place = VersionWriter(digits: ArraySlice(words[0].utf8)),
      let time = Int(decimalDigits: String(words[1]))
    else { return nil }
    (self.originHash, storedAtMilliseconds) = (place, Int64(time))
  }

  package var description: String { "\(originHash),\(storedAtMilliseconds)" }

  /// Returns whether both marks have the same source, key and second. Milliseconds are ignored, because not every
  /// listing has them.
  package func matches(_ other: ImportMark) -> Bool {
    originHash == other.originHash
      && matchesModificationTime(HTTPDate(millisecondsSince1970: other.storedAtMilliseconds))
  }

  /// Returns whether the value still has the time with which it was imported.
  fileprivate func matchesModificationTime(_ modifiedAt: HTTPDate) -> Bool {
    HTTPDate(millisecondsSince1970: storedAtMilliseconds) == modifiedAt
  }
}

extension ValueFields {
  package var importMark: ImportMark? { s3Property(ImportMark.name).flatMap(ImportMark.init) }

  /// Returns the milliseconds that listings add to an imported value's time. Without them, sync tools would consider
  /// the source newer than the import.
  package func millisecond(storedAt: HTTPDate) -> UInt16 {
    importMark.map { $0.matchesModificationTime(storedAt) ? UInt16($0.storedAtMilliseconds % 1000) : 0 } ?? 0
  }
}
