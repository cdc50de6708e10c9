import KVCore

/// The rules for completing an upload, each of which a simulation can leave out to show that it is needed. A node keeps all.
package struct CompletionRules: OptionSet, Hashable, Sendable {
  package let rawValue: UInt8

  package init(rawValue: UInt8) { self.rawValue = rawValue }

  /// All of them.
  package static let all = CompletionRules(rawValue: .max)

  /// That the key has changed is no proof that the value was stored.
  package static let provesSuccess = CompletionRules(rawValue: 1 << 0)
  /// While an attempt is open, further ones write only over the version that the first has found.
  package static let keepsFence = CompletionRules(rawValue: 1 << 1)
  /// An attempt that has stored nothing withdraws itself, and no other.
  package static let withdrawsOnlyItself = CompletionRules(rawValue: 1 << 2)
  /// While an attempt without a fence is open, no other can write.
  package static let excludesOthers = CompletionRules(rawValue: 1 << 3)
  /// An attempt whose outcome is unknown stays open.
  package static let keepsUnknown = CompletionRules(rawValue: 1 << 4)
  /// A fence names a version, so that the same bytes stored again are another state.
  package static let comparesVersions = CompletionRules(rawValue: 1 << 5)
}

/// One request to complete an upload of any kind. It stores the value at most once, and reports success only with proof.
///
/// The value and the upload's record are two keys, and a node may die between them. So an attempt enters itself in the record before it
/// writes, with a *fence*: the condition that the key still holds the version that it has found. The driver carries out `step`, and
/// reports the result.
package struct Completion: Sendable {
  package enum Step: Equatable, Sendable {
    /// Read the key from a majority.
    case look
    /// Change the record, if it is still the one that was last read or written.
    case save(CompletionAttempts)
    /// Store the value under that condition, and with the upload's idempotency key.
    case write(Preconditions)
    case end(Outcome)
  }

  package enum Outcome: Equatable, Sendable {
    /// This request or an earlier one has stored the value.
    case stored
    /// The write has failed, or the client's conditions do not hold: its error is the answer.
    case failed
    /// Another attempt may have stored the value, and it is not in force now.
    case inDoubt
    /// The record is gone, or other requests keep changing it.
    case overtaken
  }

  /// What the key holds.
  package enum Finding: Sendable {
    /// The value of this upload.
    case result
    /// Anything else. `fence` names it; nil if nothing can, or if the client's `conditions` do not hold for it.
    case other(fence: Preconditions?, conditions: Preconditions)
  }

  /// The record after a `save`.
  package enum Record: Sendable {
    /// As it was saved, or as another request has left it.
    case open(CompletionAttempts)
    case complete
    case gone
  }

  /// The result of a `write`.
  package enum Written: Sendable {
    case stored
    /// Its condition does not hold.
    case refused
    /// It has stored nothing, and never will.
    case failed
    case unknown
  }

  private static let savesMax = 32

  package private(set) var step = Step.look
  private let name: UInt64
  private let restates: Bool
  private let rules: CompletionRules
  private var attempts: CompletionAttempts
  /// What follows once the record is as it should be.
  private var afterSave = Step.look
  private var isFenced = true
  private var wasRefused = false
  private var saveCount = 0

  /// A request with a unique name that is not 0. If it `restates` conditions of its own, these decide in place of an earlier fence.
  package init(name: UInt64, after attempts: CompletionAttempts, restates: Bool, rules: CompletionRules = .all) {
    (self.name, self.attempts, self.restates, self.rules) = (name, attempts, restates, rules)
  }

  package mutating func found(_ finding: Finding) {
    guard case .other(let fence, let conditions) = finding else { return step = .end(.stored) }
    if !attempts.isEmpty, !restates, rules.contains(.keepsFence) {
      guard !wasRefused else { return step = .end(rules.contains(.provesSuccess) ? .inDoubt : .stored) }
      // If an open attempt has stored the value, the owners recognise the idempotency key.
      save(attempts.adding(name, fence: attempts.fence), then: .write(attempts.fence))
    } else if let fence, !wasRefused {
      save(attempts.adding(name, fence: attempts.isEmpty ? fence : attempts.fence), then: .write(fence))
    } else {
      // Under a fence, a large value would never be stored at a key that other clients keep writing.
      isFenced = false
      let forOthers = rules.contains(.excludesOthers) ? .never : fence ?? conditions
      save(attempts.adding(name, fence: forOthers), then: .write(conditions))
    }
  }

  package mutating func saved(_ record: Record) {
    guard case .open(let present) = record else {
      if case .complete = record { step = .end(.stored) } else { step = .end(.overtaken) }
      return
    }
    attempts = present
    guard case .write = afterSave else {
      return attempts.contains(name) ? withdraw(then: afterSave) : (step = afterSave)
    }
    if attempts.contains(name) { step = afterSave } else { (step, isFenced) = (.look, true) }
  }

  package mutating func wrote(_ written: Written) {
    switch written {
    case .stored: step = .end(.stored)
    case .unknown where rules.contains(.keepsUnknown): step = .end(.failed)
    case .failed, .unknown: withdraw(then: .end(.failed))
    case .refused:
      wasRefused = true
      withdraw(then: isFenced ? .look : .end(.failed))
    }
  }

  private mutating func withdraw(then next: Step) {
    save(rules.contains(.withdrawsOnlyItself) ? attempts.removing(name) : CompletionAttempts(), then: next)
  }

  private mutating func save(_ next: CompletionAttempts, then following: Step) {
    saveCount += 1
    (step, afterSave) = (saveCount > Self.savesMax ? .end(.overtaken) : .save(next), following)
  }
}
