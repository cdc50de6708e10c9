import KVCore
import KVHTTP

/// When the values below a rule's prefix are looked at, and which of them are due.
///
/// The first owner of a key deletes it. The others wait for one more period, in which it has gone unless that owner is down. Two
/// periods are less than a minute, or than a hundredth of the rule's time span.
package struct ExpirySchedule: Sendable {
  /// Times are kept to the second, and a host's clock may be a second behind before it is overruled.
  package static let marginSeconds = 2

  private let expiry: Expiry
  package let periodSeconds: Int

  /// Nil if no value expires by the rule.
  package init?(_ expiry: Expiry) {
    guard expiry.isEnabled, let moment = expiry.moment else { return nil }
    self.expiry = expiry
    periodSeconds = if case .after(let span) = moment { max(min(span / 4, 20), span / 250, 1) } else { 20 }
  }

  /// Whether any value can be due.
  package func hasBegun(at now: HTTPDate) -> Bool { if case .at(let date) = expiry.moment { date < now } else { true } }

  /// Whether a value is due, if it has the rule's tags. `now` is a time that has certainly come.
  package func isDue(byteCount: Int, storedAt: HTTPDate, isFirstOwner: Bool, at now: HTTPDate) -> Bool {
    guard let end = expiry.end(ofBytes: byteCount, storedAt: storedAt) else { return false }
    let delaySeconds = Self.marginSeconds + (isFirstOwner ? 0 : periodSeconds)
    return now.secondsSince1970 >= max(end, storedAt).secondsSince1970 + delaySeconds
  }
}

extension SharedSettings {
  /// How long the rules give an unfinished upload of the key; nil if they do not say.
  package func uploadSeconds(of key: Key) -> Int? {
    rules.compactMap { rule in
      rule.expiry.flatMap { $0.isEnabled && key.bytes.starts(with: rule.prefix) ? $0.uploadSeconds : nil }
    }.min()
  }

  /// Whether a rule has an unfinished upload of the key aborted. `now` is a time that has certainly come.
  package func abortsUpload(of key: Key, begunAt: HTTPDate, at now: HTTPDate) -> Bool {
    guard let seconds = uploadSeconds(of: key) else { return false }
    return now.secondsSince1970 >= begunAt.secondsSince1970 + seconds + ExpirySchedule.marginSeconds
  }
}
