import KVHTTP

/// What a follower's write was in the store that it comes from.
package struct Original: Hashable, Sendable {
  /// The field that has it, with the version's lock and writer. docs/http.md specifies it.
  package static let field = "Kvnode-Original"
  /// Files count nanoseconds, which end in the year 2262.
  package static let millisecondsMax = Int64.max / 1_000_000

  /// Since 1970.
  package let storedAtMilliseconds: Int64
  /// Whether S3 called it `null`.
  package let isNull: Bool

  package init(storedAtMilliseconds: Int64, isNull: Bool = false) {
    (self.storedAtMilliseconds, self.isNull) = (min(max(storedAtMilliseconds, 0), Self.millisecondsMax), isNull)
  }
}

extension VersionTerms {
  /// The value of `Original.field`; nil unless a follower writes.
  package var originalText: String? {
    guard let original else { return nil }
    let words = [
      "time=\(original.storedAtMilliseconds)", original.isNull ? "null" : nil, writer.map { "writer=\($0)" },
      lock.retention.map { "\($0.mode)=\($0.untilMilliseconds)" }, lock.hasLegalHold ? "hold" : nil,
    ]
    return words.compactMap(\.self).joined(separator: "&")
  }

  /// Reads that. An unknown word is refused, since the version would be stored without what it stands for.
  mutating func readOriginal(_ text: String) throws(HTTPSyntaxError) {
    let malformed = HTTPSyntaxError.bad(
      "\(Original.field): expected time=MILLISECONDS, and at most null, writer=, governance= or compliance=, and hold")
    var (time, isNull) = (Int64?.none, false)
    for word in try HTTPQuery(HTTPFields.bytes(text)).parameters {
      switch (word.name, Int(decimalDigits: word.value).map(Int64.init)) {
      case ("time", let number?) where time == nil && number <= Original.millisecondsMax: time = number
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
    (original, marksAbsent) = (Original(storedAtMilliseconds: time, isNull: isNull), true)
  }
}
