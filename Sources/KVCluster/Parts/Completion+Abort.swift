import KVCore
import KVHTTP

extension Completion {
  /// The rules for aborting an upload: once the abort has succeeded, the value was stored before or never will be.
  ///
  /// An attempt registers in the record before it writes, and an abort ends the upload by a compare-and-swap of the
  /// record, so one of them notices the other. A write cannot be recalled, so the abort marks the record against
  /// further attempts and waits for the open ones. A running attempt renews the record; an attempt whose node has died
  /// is given up once its lease has run out. The driver reads the record repeatedly, and performs the `step` for it.
  package struct Abort: Sendable {
    /// The action that the driver must perform next.
    package enum Step: Equatable, Sendable {
      /// End the upload, provided that the record has not changed since it was read.
      case end
      /// Store these attempts in the record, provided that it has not changed. Then continue as for `observe`.
      case mark(CompletionAttempts)
      /// Delete the parts that an attempt may be reading, ask the key's owners, and call `hasLapsed`.
      case observe
    }

    /// The state of the key's owners.
    package enum Owners: Sendable {
      /// All owners hold the same value, or none.
      case unanimous
      /// The owners differ, so a value that only one of them has accepted may still be chosen.
      case divided
      /// An owner does not respond, and may resume a write when it returns.
      case unreachable
    }

    /// The time since which the record has been unchanged and all owners have responded; nil if one has just failed to.
    package private(set) var quietSince: Instant?
    private let lease: Duration
    private let rules: CompletionRules
    private var lastRecord: (attempts: CompletionAttempts, writtenAt: HTTPDate)?
    private var hasLeaseRunOut = false

    /// `lease` is the longest time after its last renewal at which an attempt's write can take effect.
    package init(lease: Duration, rules: CompletionRules = .all) { (self.lease, self.rules) = (lease, rules) }

    /// Returns the step for a record with these attempts. `keyVersion` is the key's version, read after the record.
    /// Pass nil if an earlier version can become current again, or if attempts may have conditions of their own.
    package func step(for attempts: CompletionAttempts, keyVersion: BlobID?) -> Step {
      guard attempts.hasOpenAttempt, rules.contains(.abortAwaitsAttempts) else { return .end }
      if let keyVersion, let fenced = attempts.fencedVersion, fenced != keyVersion { return .end }
      return attempts.isAborting ? .observe : .mark(attempts.aborting)
    }

    /// Records an observation, and returns whether the open attempts are given up, so that the upload may be ended.
    /// `writtenAt` is only compared with its previous value, so the hosts' wall clocks do not matter.
    package mutating func hasLapsed(
      _ attempts: CompletionAttempts, writtenAt: HTTPDate, _ owners: Owners, at now: Instant
    ) -> Bool {
      let isRenewed = lastRecord?.writtenAt != writtenAt && rules.contains(.abortHonorsRenewals)
      if owners == .unreachable || isRenewed || lastRecord?.attempts != attempts {
        (quietSince, hasLeaseRunOut) = (nil, false)
      }
      lastRecord = (attempts, writtenAt)
      guard owners != .unreachable else { return false }
      // The driver may have stalled since it read the record, so only a record read after the lease counts.
      if hasLeaseRunOut { return owners == .unanimous }
      let since = quietSince ?? now
      (quietSince, hasLeaseRunOut) = (since, now.since(since) >= lease)
      return false
    }
  }
}
