import KVHTTP

extension Quantity {
  /// Formats a time span exactly, in the form that `TimeSpan` parses: `7d`, `1h 30min`.
  package static func span(seconds: Int) -> String {
    terms(of: seconds, ["d", "h", "min", "s"]).map { "\($0)\($1)" }.joined(separator: " ")
  }

  /// Formats a time span in words: `7 days`, `1 hour and 30 minutes`.
  package static func spanInWords(seconds: Int) -> String {
    terms(of: seconds, ["day", "hour", "minute", "second"]).map { Counted($0, $1).description }.listed
  }

  private static func terms(of seconds: Int, _ units: [String]) -> [(Int, String)] {
    let terms = Array(zip([seconds / 86_400, seconds / 3600 % 24, seconds / 60 % 60, seconds % 60], units))
    return seconds == 0 ? terms.suffix(1) : terms.filter { $0.0 > 0 }
  }
}
