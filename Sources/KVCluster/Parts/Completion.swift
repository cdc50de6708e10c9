import KVCore

/// The safety rules for completing an upload. A node applies all of them; a simulation can disable one to show that it
/// is needed.
package struct CompletionRules: OptionSet, Hashable, Sendable {
  package let rawValue: UInt8

  package init(rawValue: UInt8) { self.rawValue = rawValue }

  package static let all = CompletionRules(rawValue: .max)

  /// A change of the key is no proof that the upload's value was stored.
  package static let requiresProofOfSuccess = CompletionRules(rawValue: 1 << 0)
  /// While an attempt is open, later attempts may only overwrite the version that the first attempt found.
  package static let keepsFence = CompletionRules(rawValue: 1 << 1)
  /// An attempt that has stored nothing removes only itself from the record.
  package static let withdrawsOnlyOwnAttempt = CompletionRules(rawValue: 1 << 2)
  /// While an attempt without a fence is open, no other attempt can write.
  package static let excludesOtherAttempts = CompletionRules(rawValue: 1 << 3)
  /// An attempt whose outcome is unknown stays open.
  package static let keepsUndecidedAttemptOpen = CompletionRules(rawValue: 1 << 4)
  /// A fence names a version, so storing the same bytes again counts as a change of the key.
  package static let comparesVersions = CompletionRules(rawValue: 1 << 5)
  /// An abort does not end the upload while an open attempt may still store the value.
  package static let abortAwaitsAttempts = CompletionRules(rawValue: 1 << 6)
  /// An abort does not give up an attempt that keeps renewing the record.
  package static let abortHonorsRenewals = CompletionRules(rawValue: 1 << 7)
}

/// The state machine for one request to complete an S3 multipart upload or a resumable upload. It stores the value at
/// most once, and reports success only with proof.
///
/// The value and the upload's record are two keys, and a node may crash between writing them. So an attempt registers
/// itself in the record before it writes, together with a *fence*: the condition that the key still holds the version
/// that the attempt found. The driver performs `step` and reports the result. `Completion.Abort` ends an
/// upload without a value.
package struct Completion: Sendable {
  /// The action that the driver must perform next.
  package enum Step: Equatable, Sendable {
    /// Read the key from a quorum.
    case readKey
    /// Store these attempts in the record, provided that it has not changed since it was last read or written.
    case save(CompletionAttempts)
    /// Store the value under these conditions, with the upload's idempotency key.
    case write(Preconditions)
    case end(Outcome)
  }

  package enum Outcome: Equatable, Sendable {
    /// This request or an earlier one has stored the value.
    case stored
    /// The write failed, or the client's conditions do not hold. The client receives the write's error.
    case failed
    /// Another attempt may have stored the value, but it is not the key's current value.
    case inDoubt
    /// The record no longer exists, an abort has begun, or other requests keep changing the record.
    case overtaken
  }

  /// The result of reading the key.
  package enum Finding: Sendable {
    /// The key holds this upload's value.
    case result
    /// The key holds another value or none. `fence` is a condition that matches exactly this state; it is nil if no
    /// condition can, or if the state fails the client's `conditions`.
    case other(fence: Preconditions?, conditions: Preconditions)
  }

  /// The state of the upload's record after a `save` step.
  package enum Record: Sendable {
    /// The upload is unfinished. The attempts are those just saved, or those that a concurrent request has saved.
    case open(CompletionAttempts)
    case complete
    case gone
  }

  /// The result of a `write` step.
  package enum Written: Sendable {
    case stored
    /// The write's condition does not hold.
    case refused
    /// The write has stored nothing, and cannot take effect later.
    case failed
    case unknown
  }

  private static let savesMax = 32

  package private(set) var step = Step.readKey
  private let attemptID: UInt64
  private let hasOwnConditions: Bool
  private let rules: CompletionRules
  private var attempts: CompletionAttempts
  /// The step to perform once the record has been saved successfully.
  private var afterSave = Step.readKey
  private var isFenced = true
  private var wasRefused = false
  private var saveCount = 0

  /// Starts an attempt. `attemptID` must be unique and not 0. If `hasOwnConditions` is true, the request has conditions
  /// of its own, which apply instead of an earlier attempt's fence.
  package init(
    attemptID: UInt64, after attempts: CompletionAttempts, hasOwnConditions: Bool, rules: CompletionRules = .all
  ) {
    (self.attemptID, self.attempts, self.hasOwnConditions, self.rules) = (attemptID, attempts, hasOwnConditions, rules)
  }

  package mutating func handleFinding(_ finding: Finding) {
    guard case .other(let fence, let conditions) = finding else { return step = .end(.stored) }
    if attempts.isAborting { return step = .end(.overtaken) }
    if !attempts.isEmpty, !hasOwnConditions, rules.contains(.keepsFence) {
      guard !wasRefused else { return step = .end(rules.contains(.requiresProofOfSuccess) ? .inDoubt : .stored) }
      // If an open attempt has stored the value, the owners recognise the idempotency key.
      save(attempts.adding(attemptID, fence: attempts.fence), then: .write(attempts.fence))
    } else if let fence, !wasRefused {
      save(attempts.adding(attemptID, fence: attempts.isEmpty ? fence : attempts.fence), then: .write(fence))
    } else {
      // Write without a fence, or a large value could never be stored at a key that other clients keep writing.
      isFenced = false
      let forOthers = rules.contains(.excludesOtherAttempts) ? .alwaysFailing : fence ?? conditions
      save(attempts.adding(attemptID, fence: forOthers), then: .write(conditions))
    }
  }

  package mutating func handleSaveResult(_ record: Record) {
    guard case .open(let present) = record else {
      if case .complete = record { step = .end(.stored) } else { step = .end(.overtaken) }
      return
    }
    attempts = present
    guard case .write = afterSave else {
      return attempts.contains(attemptID) ? withdraw(then: afterSave) : (step = afterSave)
    }
    guard attempts.contains(attemptID) else { return (step, isFenced) = (.readKey, true) }
    if attempts.isAborting { withdraw(then: .end(.overtaken)) } else { step = afterSave }
  }

  package mutating func handleWriteResult(_ written: Written) {
    switch written {
    case .stored: step = .end(.stored)
    case .unknown where rules.contains(.keepsUndecidedAttemptOpen): step = .end(.failed)
    case .failed, .unknown: withdraw(then: .end(.failed))
    case .refused:
      wasRefused = true
      withdraw(then: isFenced ? .readKey : .end(.failed))
    }
  }

  private mutating func withdraw(then next: Step) {
    save(rules.contains(.withdrawsOnlyOwnAttempt) ? attempts.removing(attemptID) : CompletionAttempts(), then: next)
  }

  private mutating func save(_ next: CompletionAttempts, then following: Step) {
    saveCount += 1
    (step, afterSave) = (saveCount > Self.savesMax ? .end(.overtaken) : .save(next), following)
  }
}
