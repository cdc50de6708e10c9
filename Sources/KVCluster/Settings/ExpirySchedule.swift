import KVCore
import KVHTTP

/// Determines how often the values below an expiry rule's prefix are scanned, and when each is due.
///
/// The first owner of a key deletes it. The other owners wait one more period, so they act only if that owner is down.
///
/// `periodSeconds` allows a stretch of keys about 250 scans at most per time span of the rule, which bounds the cost.
/// Two periods are still less than a minute or 1 % of the span, whichever is longer, as docs/rules.md promises.
package struct ExpirySchedule: Equatable, Sendable {
  /// The delay that is added to every due time. Times are stored in whole seconds, and a host's clock may be a second
  /// behind before the other clocks overrule it.
  package static let marginSeconds = 2

  private let expiry: Expiry
  package let periodSeconds: Int

  /// Returns nil if the rule expires no values.
  package init?(_ expiry: Expiry) {
    guard expiry.isEnabled, let moment = expiry.moment else { return nil }
    self.expiry = expiry
    periodSeconds = if case .after(let span) = moment { max(min(span / 4, 20), span / 250, 1) } else { 20 }
  }

  /// Returns the earliest second at which a value with this date can be due, regardless of its size.
  package func earliestSeconds(storedAt: HTTPDate) -> Int {
    switch expiry.moment {
    case .after(let span): storedAt.secondsSince1970 + span + Self.marginSeconds
    case .at(let date): max(date, storedAt).secondsSince1970 + Self.marginSeconds
    case nil: .max
    }
  }

  /// Returns the second from which a value is due, provided that it has the rule's tags; nil if it never is.
  package func dueSeconds(byteCount: Int, storedAt: HTTPDate, isFirstOwner: Bool) -> Int? {
    expiry.appliesToSize(byteCount: byteCount)
      ? earliestSeconds(storedAt: storedAt) + (isFirstOwner ? 0 : periodSeconds) : nil
  }

  /// Returns whether a value is due, provided that it has the rule's tags. `now` must be a time that has certainly
  /// passed.
  package func isDue(byteCount: Int, storedAt: HTTPDate, isFirstOwner: Bool, at now: HTTPDate) -> Bool {
    now.secondsSince1970 >= dueSeconds(byteCount: byteCount, storedAt: storedAt, isFirstOwner: isFirstOwner) ?? .max
  }
}

extension SharedSettings {
  /// Returns how long the rules allow an upload of `key` to stay unfinished; nil if no rule limits it.
  package func uploadLifetimeSeconds(of key: Key) -> Int? {
    rules.compactMap { rule in
      rule.expiry.flatMap { $0.isEnabled && key.bytes.starts(with: rule.prefix) ? $0.uploadSeconds : nil }
    }.min()
  }

  /// Returns whether a rule requires an unfinished upload of `key` to be aborted. `now` must be a time that has
  /// certainly passed.
  package func abortsUpload(of key: Key, begunAt: HTTPDate, at now: HTTPDate) -> Bool {
    guard let seconds = uploadLifetimeSeconds(of: key) else { return false }
    return now.secondsSince1970 >= begunAt.secondsSince1970 + seconds + ExpirySchedule.marginSeconds
  }
}
