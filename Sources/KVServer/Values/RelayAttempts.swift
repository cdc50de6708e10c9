import KVCluster
import KVCore
import KVReplica

/// Which owner a relayed request goes to next, and how long that one may take. Another owner is asked only as long as nothing
/// can have been done.
struct RelayAttempts {
  /// How far a request has come with an owner.
  enum Progress: Comparable {
    case connecting
    /// The head has been sent.
    case asked
    /// The owner has answered the head. Nothing has been done.
    case answered
    /// The client has begun to send.
    case begun
    /// The owner may do what it was asked to.
    case ordered
  }

  /// How long an owner may be silent before or amid a value that another owner can send.
  static let stallMax = Duration.seconds(1)

  private(set) var owner: Peer
  /// The owners that have not been asked yet.
  private(set) var others: [Peer]
  private let request: ValueRequest
  private let connectTimeout: Duration
  /// The first owner that left a read unanswered within `stallMax`. It may only be slow.
  private var passedOver: Peer?
  private var isSecondChance = false
  /// The last owner, if that was silent too. It gets all the time once the other has had its second chance.
  private var waitedFor: Peer?
  /// The owners that have not answered.
  private var silent: Set<String> = []
  /// Why an owner that is up could not read. It has asked the others, and so knows more than their silence says.
  private var explanation: String?

  init(_ request: ValueRequest, at first: Peer, or others: [Peer], _ limits: Limits) {
    (self.request, owner, self.others, connectTimeout) = (request, first, others, limits.connectTimeout)
  }

  /// How long the owner has for its first answer; nil for all of `IdleTimeout=`.
  var answerTimeout: Duration? {
    guard request.operation != .delete, isSecondChance || !others.isEmpty || passedOver != nil else { return nil }
    // An owner asks the others itself, and gives each of them `ConnectTimeout=`.
    return others.isEmpty || request.operation == .put ? connectTimeout * 2 : Self.stallMax
  }

  /// Turns to the next owner, or throws what the client is told.
  mutating func goOn(after failure: Failure, _ progress: Progress) throws(Failure) {
    // A node that is not the owner says so before anything is done.
    // So does a host about a disk that is out of service.
    let isDeclined = failure.kind == .misdirected || owner.diskNumber > 0 && failure.outcome == WriteOutcome.none
    let isUndone = progress <= .answered || isDeclined && request.operation == .delete
    guard isUndone, mayOthersDo(failure.kind) else { throw telling(failure, progress) }
    if progress < .answered { silent.insert(owner.name) }
    if progress == .answered, request.operation.isRead, failure.kind == .unavailable, !failure.isLogged {
      explanation = failure.message
    }
    if !others.isEmpty {
      if progress == .asked, request.operation != .put, passedOver == nil { passedOver = owner }
      owner = others.removeFirst()
    } else if progress < .answered || isDeclined, let slow = passedOver.take() {
      // A last owner that does answer has waited for the slow ones itself, unless its disk is gone.
      (waitedFor, owner, isSecondChance) = (progress == .asked ? owner : nil, slow, true)
    } else if progress < .answered, let last = waitedFor.take() {
      (owner, isSecondChance) = (last, false)
    } else if progress < .answered, silent.count > 1 {
      let names = silent.sorted().joined(separator: ", ")
      let message = explanation ?? "\(failure.message) (no answer from \(names))"
      throw telling(Failure(failure.kind, message, outcome: failure.outcome), progress)
    } else {
      throw telling(failure, progress)
    }
  }

  /// Whether others may be able to do what one could not.
  private func mayOthersDo(_ kind: Failure.Kind) -> Bool {
    switch kind {
    case .unavailable, .storeFailed, .diskFull: true
    // A host that has lost its disk is another until it has its values again, under the same name.
    case .misdirected: true
    case .notFound: request.options.blob != nil
    default: false
    }
  }

  /// What is known of a write that an owner did not confirm, where it has said nothing itself.
  private func telling(_ failure: Failure, _ progress: Progress) -> Failure {
    guard request.operation == .put || request.operation == .delete, failure.outcome == nil,
      failure.kind == .unavailable
    else { return failure }
    return Failure(failure.kind, failure.message, outcome: progress == .ordered ? .unknown : WriteOutcome.none)
  }
}
