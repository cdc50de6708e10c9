import Glibc
import KVCore

/// A buffer that each thread lends to whatever it is doing between two waits.
///
/// Bytes go through it within one step, from a socket to a file or another socket, and what is left over when
/// the step must wait is copied out: so memory follows the number of threads, not of transfers.
package enum ThreadBuffer {
  /// Large enough that system calls cost little, small enough to stay in a core's cache while the checksum
  /// reads what the socket just wrote.
  package static let byteCount = 1024 * 1024
  /// How much of it a transfer should use at a time. The threads of disks are many, and pages that they never touch cost nothing.
  package static var pieceBytes: Int { ThreadLocals.context?.executor.group == nil ? byteCount : byteCount / 4 }
  /// That of the pages that sockets and files keep bytes in.
  fileprivate static let pageByteCount = 4096

  /// Lends the buffer for one step. The step must not lend it again.
  ///
  /// What is on its way from a file to a file lies in the buffer as it does in their pages, if its offset there is told:
  /// elsewhere the processor copies it several times as slowly.
  @inline(__always)
  package static func withBytes<Result, Failure: Error>(
    at offset: Int = 0, _ step: (inout MutableRawSpan) throws(Failure) -> Result
  ) throws(Failure) -> Result {
    let start = offset % pageByteCount
    let buffer = UnsafeMutableRawBufferPointer(rebasing: ThreadLocals.buffer[start..<(start + byteCount)])
    var bytes = buffer.mutableBytes
    return try step(&bytes)
  }
}

/// What a thread of an `IOExecutor` is about. It belongs to that thread alone.
final class ThreadContext {
  unowned let executor: IOExecutor
  /// Whether the thread is resuming tasks, whose jobs it takes itself.
  var isDispatching = false
  /// The jobs of those tasks.
  var dispatched: [UnownedJob] = []
  /// When the thread began the job that it runs.
  var turnBegan = Instant.now

  init(_ executor: IOExecutor) { self.executor = executor }
}

/// What each thread has of its own (pthread_getspecific(3)).
enum ThreadLocals {
  private static let contextKey = makeKey(freeing: nil)
  private static let bufferKey = makeKey(freeing: { $0?.deallocate() })

  /// What the thread is about, if it belongs to an executor; retained for good, as executors live as long as the process.
  static var context: ThreadContext? {
    get {
      pthread_getspecific(contextKey).map { Unmanaged<ThreadContext>.fromOpaque($0).takeUnretainedValue() }
    }
    set {
      pthread_setspecific(contextKey, newValue.map { UnsafeRawPointer(Unmanaged.passRetained($0).toOpaque()) })
    }
  }

  /// Runs work as a part of what the context says, on a thread that belongs to no executor.
  static func withContext(_ context: ThreadContext, _ work: () -> Void) {
    pthread_setspecific(contextKey, Unmanaged.passUnretained(context).toOpaque())
    work()
    pthread_setspecific(contextKey, nil)
    withExtendedLifetime(context) {}
  }

  /// The thread's transfer buffer, made at its first use and kept until it is freed, or the thread ends.
  static var buffer: UnsafeMutableRawBufferPointer {
    let byteCount = ThreadBuffer.byteCount + ThreadBuffer.pageByteCount
    if let start = pthread_getspecific(bufferKey) {
      return UnsafeMutableRawBufferPointer(start: start, count: byteCount)
    }
    let made = UnsafeMutableRawBufferPointer.allocate(byteCount: byteCount, alignment: 4096)
    pthread_setspecific(bufferKey, UnsafeRawPointer(made.baseAddress))
    return made
  }

  static var hasBuffer: Bool { pthread_getspecific(bufferKey) != nil }

  /// Only between two jobs, when nothing has borrowed it.
  static func freeBuffer() {
    pthread_getspecific(bufferKey)?.deallocate()
    pthread_setspecific(bufferKey, nil)
  }

  private static func makeKey(
    freeing free: (@convention(c) (UnsafeMutableRawPointer?) -> Void)?
  ) -> pthread_key_t {
    var key = pthread_key_t()
    let code = pthread_key_create(&key, free)
    precondition(code == 0, "out of thread-specific keys")
    return key
  }
}

extension Array<UInt8> {
  /// The bytes, copied.
  package init(copying bytes: RawSpan) {
    self = bytes.withUnsafeBytes { Array($0) }
  }

  /// Adds a copy of the bytes at the end.
  package mutating func append(copying bytes: RawSpan) {
    bytes.withUnsafeBytes { append(contentsOf: $0) }
  }

  /// Lends the bytes to code that takes them from wherever they lie.
  @inline(__always)
  package func withBytes<Result, Failure: Error>(
    _ body: (RawSpan) throws(Failure) -> Result
  ) throws(Failure) -> Result {
    try body(span.bytes)
  }
}

extension Array<UInt8> {
  /// Lends the bytes to code that writes them to wherever they lie.
  @inline(__always)
  package mutating func withMutableBytes<Result, Failure: Error>(
    _ body: (inout MutableRawSpan) throws(Failure) -> Result
  ) throws(Failure) -> Result {
    var span = mutableSpan
    var bytes = span.mutableBytes
    return try body(&bytes)
  }
}

extension ArraySlice<UInt8> {
  /// Lends the bytes to code that takes them from wherever they lie.
  @inline(__always)
  package func withBytes<Result, Failure: Error>(
    _ body: (RawSpan) throws(Failure) -> Result
  ) throws(Failure) -> Result {
    try body(span.bytes)
  }
}

extension MutableRawSpan {
  /// Copies as many of the bytes as fit to the beginning, and returns how many those are.
  package mutating func copy(_ bytes: RawSpan) -> Int {
    let count = min(byteCount, bytes.byteCount)
    withUnsafeMutableBytes { target in
      bytes.withUnsafeBytes { target.copyMemory(from: .init(rebasing: $0.prefix(count))) }
    }
    return count
  }
}
