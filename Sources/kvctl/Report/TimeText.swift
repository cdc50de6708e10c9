import KVHTTP

/// A time in UTC, formatted as in ISO 8601: `2026-11-28T20:22:58Z`.
struct TimeText: CustomStringConvertible {
  let description: String

  /// Converts an HTTP date such as `Sat, 28 Nov 2026 20:22:58 GMT`. Returns nil for any other format.
  init?(_ date: String) {
    // Accept only the current HTTP date format, which has six words, and not the obsolete ones.
    guard date.split(separator: " ").count == 6,
      let moment = HTTPDate.parse(date, now: HTTPDate(secondsSince1970: 0))
    else { return nil }
    description = moment.timestamp
  }
}
