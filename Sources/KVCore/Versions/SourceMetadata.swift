import KVHTTP

/// The properties that a follower's write had in the source store.
package struct SourceMetadata: Hashable, Sendable {
  /// The header field that carries these properties, with the version's lock and writer. docs/http.md specifies it.
  package static let field = "Kvnode-Original"
  /// The latest time that can be stored. Files record times in 64-bit nanoseconds, which end in the year 2262.
  package static let millisecondsMax = Int64.max / 1_000_000

  /// When the source stored the version, in milliseconds since 1970.
  package let storedAtMilliseconds: Int64
  /// Whether the version's S3 ID at the source was `null`.
  package let isNull: Bool

  package init(storedAtMilliseconds: Int64, isNull: Bool = false) {
    (self.storedAtMilliseconds, self.isNull) = (min(max(storedAtMilliseconds, 0), Self.millisecondsMax), isNull)
  }
}

extension VersioningOptions {
  /// The value of `Original.field`; nil unless a follower writes.
  package var originalText: String? {
    guard let sourceMetadata else { return nil }
    let words = [
      "time=\(sourceMetadata.storedAtMilliseconds)", sourceMetadata.isNull ? "null" : nil,
      writer.map { "writer=\($0)" },
      lock.retention.map { "\($0.mode)=\($0.untilMilliseconds)" }, lock.hasLegalHold ? "hold" : nil,
    ]
    return words.compactMap(\.self).joined(separator: "&")
  }

  /// Parses the format of `originalText`. An unknown word is rejected, because the version would otherwise be stored
  /// without the property that the word stands for.
  mutating func readOriginal(_ text: String) throws(HTTPSyntaxError) {
    let malformed = HTTPSyntaxError.bad(
      "\(SourceMetadata.field): expected time=MILLISECONDS, and at most null, writer=, governance= or compliance=, and hold"
    )
    var (time, isNull) = (Int64?.none, false)
    for word in try HTTPQuery(HTTPFields.bytes(text)).parameters {
      switch (word.name, Int(decimalDigits: word.value).map(Int64.init)) {
      case ("time", let number?) where time == nil && number <= SourceMetadata.millisecondsMax: time = number
      case ("null", _) where word.value.isEmpty: isNull = true
      case ("hold", _) where word.value.isEmpty: lock.hasLegalHold = true
      case ("governance", let number?) where lock.retention == nil:
        lock.retention = VersionLock.Retention(.governance, untilMilliseconds: number)
      case ("compliance", let number?) where lock.retention == nil:
        lock.retention = VersionLock.Retention(.compliance, untilMilliseconds: number)
      case ("writer", _) where writer == nil:
        writer = VersionWriter(digits: word.value[...])
        if writer == nil { throw malformed }
      default: throw malformed
      }
    }
    guard let time else { throw malformed }
    (sourceMetadata, addsMarkerIfAbsent) = (SourceMetadata(storedAtMilliseconds: time, isNull: isNull), true)
  }
}
