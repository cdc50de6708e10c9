import KVCore
import KVHTTP
import KVLinux

/// The reason why a store operation failed. The cases are distinguished by how the caller responds to them.
package enum StoreError: Error, Equatable, Sendable {
  /// There is no free space above the reserve. The client may free space and retry.
  case full(detail: String)
  /// The value's fields exceed the file system's limit for attributes, which does not depend on the free space.
  case fieldsTooLarge(byteCount: Int, bytesMax: Int)
  /// The store accepts no changes until it is restarted, because a sync has failed or the file system is read-only.
  case readOnly(reason: String)
  /// Another process holds a directory's lock. The client may retry.
  case locked(directory: String)
  /// The key was changed, but it is unknown whether the change has reached the disk.
  case unsynced(reason: String)
  /// Other nodes now own the key too, or the layout has changed, so this node may not make the change as it was
  /// decided.
  case shared
  /// The key has versions, so only a voting round may change it, even if it has a single owner.
  case versioned
  /// Another round for the key has a higher ballot than this attempt.
  case outbid
  /// The value on the disk differs from what was stored.
  case damaged(detail: String)
  /// The key's value does not satisfy the request's preconditions.
  case preconditionFailed
  /// The key's value was stored with the same idempotency key, but has different content.
  case idempotencyConflict
  /// Any other file system error.
  case failed(SystemError)

  /// Returns the failure to report to the client that requested the operation on the key.
  package func failure(_ operation: KVCore.Operation, _ key: Key) -> Failure {
    var failure = Failure(kind, "\(operation.rawValue) \(key): \(reason)")
    if case .failed = self { failure.isTransient = true }
    return failure
  }

  /// A description of the error that does not name the key.
  package var reason: String {
    switch self {
    case .full(let detail): detail
    case .fieldsTooLarge(let byteCount, let bytesMax):
      "the fields to be kept have \(byteCount) bytes, and the file system of this host takes \(bytesMax): send fewer, or"
        + " put DataDirectory= on ext4 with blocks of 4096 bytes, or on XFS"
    case .readOnly(let reason): "the store is read-only: \(reason)"
    case .locked(let directory): "another process, such as a check that stands still, has \(directory) locked"
    case .unsynced(let reason): "it was changed, and it is not known whether the disk has that: \(reason)"
    case .shared: "other nodes have a say about it now; try again"
    case .versioned: "it has versions now; try again"
    case .outbid: "others are writing it all the time; try again"
    case .damaged(let detail): "the stored value is damaged: \(detail)"
    case .preconditionFailed: "the precondition does not hold"
    case .idempotencyConflict: "another value was stored with the same \(IdempotencyKey.fieldName)"
    case .failed(let error): "\(error)"
    }
  }

  /// Whether the disk has failed to read stored data.
  package var isDiskFault: Bool { if case .failed(let error) = self { error.isDiskFault } else { false } }

  /// Runs system calls that read, and converts their error into `failed`.
  static func reading<Result: ~Copyable>(_ calls: () throws(SystemError) -> Result) throws(StoreError) -> Result {
    try translatingError(StoreError.failed, calls)
  }

  /// Runs system calls that write, and converts their error into `full` or `failed`.
  static func writing<Result: ~Copyable>(_ calls: () throws(SystemError) -> Result) throws(StoreError) -> Result {
    try translatingError(StoreError.init(writing:), calls)
  }

  private var kind: Failure.Kind {
    switch self {
    case .full: .diskFull
    case .fieldsTooLarge: .headTooLarge
    case .readOnly, .locked, .unsynced, .shared, .versioned, .outbid: .unavailable
    case .preconditionFailed: .preconditionFailed
    case .idempotencyConflict: .idempotencyConflict
    case .damaged, .failed: .storeFailed
    }
  }
}

/// The condition under which a value may be replaced or removed. The owner evaluates it atomically with the change.
package struct WriteCondition: Sendable {
  package static let none = WriteCondition(Preconditions(), for: .put)

  /// The request's idempotency token. A value that was stored with the same token never fails the condition, so that a
  /// retry succeeds.
  let request: RequestToken?
  private let preconditions: Preconditions
  private let operation: KVCore.Operation

  package init(_ preconditions: Preconditions, for operation: KVCore.Operation, repeating request: RequestToken? = nil)
  {
    self.request = request
    self.preconditions = preconditions
    self.operation = operation
  }

  /// Whether there is no precondition, so that the condition always holds.
  package var isEmpty: Bool { preconditions.isEmpty }

  /// Throws unless the condition holds for the key's value, or for its absence if `state` is nil.
  package func check(_ state: ValueState?) throws(StoreError) {
    guard preconditions.evaluate(state, for: operation) == .proceed else { throw .preconditionFailed }
  }
}

extension StoreError {
  /// Converts the error of a system call that writes: `full` if the disk is full, and `failed` otherwise.
  init(writing error: SystemError) {
    self = error.isDiskFull ? .full(detail: "no space: \(error)") : .failed(error)
  }
}
