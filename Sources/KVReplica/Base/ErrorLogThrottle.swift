import KVCore

/// Limits the logging of an error that recurs for as long as its cause lasts. Each distinct text is logged when it
/// first occurs, and then once an hour.
package struct ErrorLogThrottle: Sendable {
  private static let logInterval = Duration.seconds(3600)
  /// The maximum number of texts that are remembered. Each host of a large cluster may cause a different text.
  private static let textsMax = 256

  /// The text of the current error, or nil if there is none.
  package private(set) var text: String?
  /// When each text was last logged, since the error last cleared. Several texts may alternate, for example about
  /// different files.
  private var loggedAt: [String: Instant] = [:]

  package init() {}

  /// Records the error, or clears it if `text` is nil. Returns whether the caller should log it.
  package mutating func note(_ text: String?, at now: Instant) -> Bool {
    self.text = text
    guard let text else {
      loggedAt = [:]
      return false
    }
    if let last = loggedAt[text], now.since(last) < Self.logInterval { return false }
    if loggedAt.count >= Self.textsMax { loggedAt = [:] }
    loggedAt[text] = now
    return true
  }
}
