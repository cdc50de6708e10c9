import KVCore

/// An error that comes again and again as long as its cause lasts. It is logged when it is new or says something else, and
/// then once an hour.
package struct RepeatedError: Sendable {
  private static let silence = Duration.seconds(3600)
  /// Each host of a large cluster may cause a text of its own.
  private static let textsMax = 256

  /// What it says; nil while all is well.
  package private(set) var text: String?
  /// What has been logged since all was well. It may be about several files in turn.
  private var loggedAt: [String: Instant] = [:]

  /// Nothing is wrong yet.
  package init() {}

  /// Takes note of the error, or with nil of its end; whether that is to be logged.
  package mutating func note(_ text: String?, at now: Instant) -> Bool {
    self.text = text
    guard let text else {
      loggedAt = [:]
      return false
    }
    if let last = loggedAt[text], now.since(last) < Self.silence { return false }
    if loggedAt.count >= Self.textsMax { loggedAt = [:] }
    loggedAt[text] = now
    return true
  }
}
