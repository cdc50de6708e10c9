import KVCore
import KVHTTP
import KVLinux

/// Why the store did not do what it was asked. The cases divide by what the caller does about them.
package enum StoreError: Error, Equatable, Sendable {
  /// No room above the reserve: the client that asked may free space and try again.
  case full(detail: String)
  /// The disk cannot keep so many bytes of fields beside a value, however much space it has.
  case fieldsTooLarge(byteCount: Int, bytesMax: Int)
  /// A sync failed earlier, so the store takes no further change until it is restarted.
  case readOnly(reason: String)
  /// Another process keeps a directory to itself: the client that asked may try again.
  case locked(directory: String)
  /// The key was changed, and it is not known whether the disk has that.
  case unsynced(reason: String)
  /// Other nodes own the key too, so that nothing is done without them.
  case shared
  /// The key has versions, which only rounds may change, also with one owner.
  case versioned
  /// A round that others have begun about the key is above this attempt.
  case outbid
  /// The value on disk is not what was stored.
  case damaged(detail: String)
  /// The key's value is not as the request demands.
  case preconditionFailed
  /// The key's value came with the same idempotency key, and is another.
  case repeatedOtherwise
  /// Anything else that the file system refused.
  case failed(SystemError)

  /// The error as it is told to the client that asked about the key.
  package func failure(_ operation: KVCore.Operation, _ key: Key) -> Failure {
    var failure = Failure(kind, "\(operation.rawValue) \(key): \(reason)")
    if case .failed = self { failure.mayPass = true }
    return failure
  }

  /// The error in words, without the key.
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
    case .repeatedOtherwise: "another value was stored with the same \(IdempotencyKey.fieldName)"
    case .failed(let error): "\(error)"
    }
  }

  /// Whether the disk cannot read what it holds.
  package var isDiskFault: Bool { if case .failed(let error) = self { error.isDiskFault } else { false } }

  /// Runs system calls that read.
  static func reading<Result: ~Copyable>(_ calls: () throws(SystemError) -> Result) throws(StoreError) -> Result {
    try translatingError(StoreError.failed, calls)
  }

  /// Runs system calls that write, and so may find the disk full.
  static func writing<Result: ~Copyable>(_ calls: () throws(SystemError) -> Result) throws(StoreError) -> Result {
    try translatingError(StoreError.init(writing:), calls)
  }

  private var kind: Failure.Kind {
    switch self {
    case .full: .diskFull
    case .fieldsTooLarge: .headTooLarge
    case .readOnly, .locked, .unsynced, .shared, .versioned, .outbid: .unavailable
    case .preconditionFailed: .preconditionFailed
    case .repeatedOtherwise: .repeatedOtherwise
    case .damaged, .failed: .storeFailed
    }
  }
}

/// Under which condition a value may be replaced or removed; decided on the owner, together with the change.
package struct WriteCondition: Sendable {
  package static let none = WriteCondition(Preconditions(), for: .put)

  /// What came with the same token holds no condition against itself.
  let request: RequestToken?
  private let preconditions: Preconditions
  private let operation: KVCore.Operation

  package init(_ preconditions: Preconditions, for operation: KVCore.Operation, repeating request: RequestToken? = nil)
  {
    self.request = request
    self.preconditions = preconditions
    self.operation = operation
  }

  /// Whether it holds whatever the key's value is.
  package var isEmpty: Bool { preconditions.isEmpty }

  /// Fails unless the condition holds for the key's value, or for its absence.
  package func check(_ state: ValueState?) throws(StoreError) {
    guard preconditions.evaluate(state, for: operation) == .proceed else { throw .preconditionFailed }
  }
}

extension StoreError {
  /// A call that failed while a value was being written.
  init(writing error: SystemError) {
    self = error.isDiskFull ? .full(detail: "no space: \(error)") : .failed(error)
  }
}
