import KVHTTP

/// The name of one run of `kvctl backup`, which is the time at which the run began, such as `2026-03-01T020000.123Z`.
/// The name has no colon, because rsync would read a colon as the end of a host name.
package struct BackupName: Hashable, Comparable, Sendable, CustomStringConvertible {
  private static let formatTemplate = Array("0000-00-00T000000.000Z".utf8)

  package let description: String

  package init(nanosecondsSince1970 nanoseconds: Int64) {
    let second = HTTPDate(nanosecondsSince1970: nanoseconds).timestamp.filter { $0 != ":" }.dropLast()
    description = "\(second).\(String(1000 + nanoseconds / 1_000_000 % 1000).dropFirst())Z"
  }

  package init?(_ text: String) {
    guard text.utf8.map({ $0.isASCIIDigit ? UInt8(ascii: "0") : $0 }) == Self.formatTemplate else { return nil }
    description = text
  }

  /// The UTC day on which the backup began, counted from 1970-01-01 as day 0. Nil if the name is not a valid date.
  package var dayNumber: Int? {
    HTTPDate(timestamp: Array("\(description.prefix(10))T00:00:00Z".utf8)).map { $0.secondsSince1970 / 86_400 }
  }

  package static func < (first: Self, second: Self) -> Bool { first.description < second.description }
}
