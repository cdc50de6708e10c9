import KVHTTP

/// The sign that a value was imported. It names the source, the key and the time, so a client's copy of the value has no valid one.
package struct ImportMark: Equatable, Sendable, CustomStringConvertible {
  /// Its name in `Kvnode-S3`.
  package static let name = "origin"

  private let place: VersionWriter
  /// Since 1970.
  package let storedAtMilliseconds: Int64

  /// `source` is the host and port of the other store.
  package init(source: String, key: [UInt8], storedAtMilliseconds: Int64) {
    place = VersionWriter(tokenName: "\(source)/\(Hexadecimal.digits(key))")
    self.storedAtMilliseconds = storedAtMilliseconds
  }

  /// Reads `description`.
  package init?(_ text: some StringProtocol) {
    let words = text.split(separator: ",")
    guard words.count == 2, let place = VersionWriter(digits: ArraySlice(words[0].utf8)),
      let time = Int(decimalDigits: String(words[1]))
    else { return nil }
    (self.place, storedAtMilliseconds) = (place, Int64(time))
  }

  package var description: String { "\(place),\(storedAtMilliseconds)" }

  /// Whether both are of one source, key and second. A listing may lack the millisecond after a downgrade.
  package func isLike(_ other: ImportMark) -> Bool {
    place == other.place && fits(HTTPDate(millisecondsSince1970: other.storedAtMilliseconds))
  }

  /// Whether the value still has the time that it was imported with.
  fileprivate func fits(_ modifiedAt: HTTPDate) -> Bool {
    HTTPDate(millisecondsSince1970: storedAtMilliseconds) == modifiedAt
  }
}

extension ValueFields {
  package var importMark: ImportMark? { s3Property(ImportMark.name).flatMap(ImportMark.init) }

  /// What listings add to the second in which a value was stored. Sync tools would take the source of an import for newer without it.
  package func millisecond(storedAt: HTTPDate) -> UInt16 {
    importMark.map { $0.fits(storedAt) ? UInt16($0.storedAtMilliseconds % 1000) : 0 } ?? 0
  }
}
