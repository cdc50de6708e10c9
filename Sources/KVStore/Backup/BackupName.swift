import KVHTTP

/// The name of one run of `kvctl backup`: when it began, such as `2026-03-01T020000.123Z`. It has no colon, which rsync would
/// take for the end of a host's name.
package struct BackupName: Hashable, Comparable, Sendable, CustomStringConvertible {
  private static let shape = Array("0000-00-00T000000.000Z".utf8)

  package let description: String

  package init(nanosecondsSince1970 nanoseconds: Int64) {
    let second = HTTPDate(nanosecondsSince1970: nanoseconds).timestamp.filter { $0 != ":" }.dropLast()
    description = "\(second).\(String(1000 + nanoseconds / 1_000_000 % 1000).dropFirst())Z"
  }

  package init?(_ text: String) {
    guard text.utf8.map({ $0.isASCIIDigit ? UInt8(ascii: "0") : $0 }) == Self.shape else { return nil }
    description = text
  }

  /// The number of the day on which it began, in UTC; 1970-01-01 is 0. Nil if the name is no valid date.
  package var dayNumber: Int? {
    HTTPDate(timestamp: Array("\(description.prefix(10))T00:00:00Z".utf8)).map { $0.secondsSince1970 / 86_400 }
  }

  package static func < (first: Self, second: Self) -> Bool { first.description < second.description }
}
