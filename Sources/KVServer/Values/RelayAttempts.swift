import KVCluster
import KVCore
import KVReplica

/// Decides which owner a relayed request goes to next, and with which timeout. Another owner is tried only if the
/// previous attempt cannot have had any effect.
struct RelayAttempts {
  /// How far an attempt at one owner has progressed.
  enum Progress: Comparable {
    case connecting
    /// The head has been sent.
    case headSent
    /// The owner has responded to the head. Nothing has been changed.
    case answered
    /// The client has begun to send the body.
    case bodyBegun
    /// The owner has the whole request and may execute it.
    case requestComplete
  }

  /// How long an owner may be silent, before or during a value, if another owner can send that value.
  static let stallMax = Duration.seconds(1)

  private(set) var owner: Peer
  /// The owners that have not been asked yet.
  private(set) var others: [Peer]
  private let request: ValueRequest
  private let connectTimeout: Duration
  /// The first owner that left a read unanswered within `stallMax`. It may only be slow.
  private var firstSilentOwner: Peer?
  private var isSecondChance = false
  /// The last owner, if it was silent too. It gets the full timeout after `firstSilentOwner` has had its second chance.
  private var lastSilentOwner: Peer?
  /// The owners that have not answered.
  private var silentOwners: Set<String> = []
  /// The error message of a reachable owner that could not read the key. That owner has contacted the others, so its
  /// message says more than their silence does.
  private var explanation: String?

  init(_ request: ValueRequest, at first: Peer, or others: [Peer], _ limits: Limits) {
    (self.request, owner, self.others, connectTimeout) = (request, first, others, limits.connectTimeout)
  }

  /// The timeout for the owner's first response, or nil for the full `IdleTimeout=`.
  var answerTimeout: Duration? {
    guard request.operation != .delete, isSecondChance || !others.isEmpty || firstSilentOwner != nil else { return nil }
    // An owner asks the others itself, and gives each of them `ConnectTimeout=`.
    return others.isEmpty || request.operation == .put ? connectTimeout * 2 : Self.stallMax
  }

  /// Advances to the next owner after a failure, or throws the failure to report to the client.
  mutating func advance(after failure: Failure, _ progress: Progress) throws(Failure) {
    // A node that is not the owner declines before it changes anything, and so does a host whose disk is out of
    // service.
    let isDeclined = failure.kind == .misdirected || owner.diskNumber > 0 && failure.outcome == WriteOutcome.none
    let isUndone = progress <= .answered || isDeclined && request.operation == .delete
    guard isUndone, mayOthersSucceed(failure.kind) else { throw withWriteOutcome(failure, progress) }
    if progress < .answered { silentOwners.insert(owner.name) }
    if progress == .answered, request.operation.isRead, failure.kind == .unavailable, !failure.isLogged {
      explanation = failure.message
    }
    if !others.isEmpty {
      if progress == .headSent, request.operation != .put, firstSilentOwner == nil { firstSilentOwner = owner }
      owner = others.removeFirst()
    } else if progress < .answered || isDeclined, let slow = firstSilentOwner.take() {
      // If the last owner responded, it has already waited for the slow owners, unless its disk is gone.
      (lastSilentOwner, owner, isSecondChance) = (progress == .headSent ? owner : nil, slow, true)
    } else if progress < .answered, let last = lastSilentOwner.take() {
      (owner, isSecondChance) = (last, false)
    } else if progress < .answered, silentOwners.count > 1 {
      let names = silentOwners.sorted().joined(separator: ", ")
      let message = explanation ?? "\(failure.message) (no answer from \(names))"
      throw withWriteOutcome(Failure(failure.kind, message, outcome: failure.outcome), progress)
    } else {
      throw withWriteOutcome(failure, progress)
    }
  }

  /// Returns whether another owner may succeed after a failure of this kind.
  private func mayOthersSucceed(_ kind: Failure.Kind) -> Bool {
    switch kind {
    case .unavailable, .storeFailed, .diskFull: true
    // A host that has lost its disk keeps its name, but counts as a different member until it has been rebuilt.
    case .misdirected: true
    case .notFound: request.options.blob != nil
    default: false
    }
  }

  /// Adds the write outcome (none or unknown) to the failure of an unconfirmed write, unless the owner stated one.
  private func withWriteOutcome(_ failure: Failure, _ progress: Progress) -> Failure {
    guard request.operation == .put || request.operation == .delete, failure.outcome == nil,
      failure.kind == .unavailable
    else { return failure }
    return Failure(failure.kind, failure.message, outcome: progress == .requestComplete ? .unknown : WriteOutcome.none)
  }
}
