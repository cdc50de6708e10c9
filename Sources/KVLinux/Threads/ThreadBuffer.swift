import Glibc
import KVCore

/// A per-thread transfer buffer, which a task may borrow between two suspension points.
///
/// Bytes pass through it within one step, from a socket to a file or another socket. Any remainder is copied out before
/// the task waits. Memory use therefore grows with the number of threads, not with the number of transfers.
package enum ThreadBuffer {
  /// The buffer's size: large enough to amortize system calls, and small enough to stay in a core's cache while the
  /// checksum reads the received bytes.
  package static let byteCount = 1024 * 1024
  /// How much of the buffer a transfer should use at a time. The threads of disks use less, because they are numerous
  /// and untouched pages cost no memory.
  package static var pieceBytes: Int { ThreadLocals.context?.executor.group == nil ? byteCount : byteCount / 4 }
  /// The size of the kernel's pages for socket and file data.
  fileprivate static let pageByteCount = 4096

  /// Lends the buffer to `step`, which must not borrow it again.
  ///
  /// Pass the file offset of the bytes as `offset` to give the buffer the same alignment within a page as the file.
  /// Copying between different alignments is several times slower.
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

/// The state of one thread of an `IOExecutor`. Only that thread accesses it.
final class ThreadContext {
  unowned let executor: IOExecutor
  /// Whether the thread is resuming tasks. Their jobs are then collected in `dispatched` instead of the shared queue.
  var isDispatching = false
  /// The jobs collected while `isDispatching` is set.
  var dispatched: [UnownedJob] = []
  /// When the thread started its current job.
  var timeSliceStart = Instant.now

  init(_ executor: IOExecutor) { self.executor = executor }
}

/// Thread-local storage for the executor context and the transfer buffer (pthread_getspecific(3)).
enum ThreadLocals {
  private static let contextKey = makeKey(freeing: nil)
  private static let bufferKey = makeKey(freeing: { $0?.deallocate() })

  /// The current thread's context, or nil if the thread belongs to no executor. It is never released, because executors
  /// live as long as the process.
  static var context: ThreadContext? {
    get {
      pthread_getspecific(contextKey).map { Unmanaged<ThreadContext>.fromOpaque($0).takeUnretainedValue() }
    }
    set {
      pthread_setspecific(contextKey, newValue.map { UnsafeRawPointer(Unmanaged.passRetained($0).toOpaque()) })
    }
  }

  /// Runs `work` with `context` temporarily installed, on a thread that belongs to no executor.
  static func withContext(_ context: ThreadContext, _ work: () -> Void) {
    pthread_setspecific(contextKey, Unmanaged.passUnretained(context).toOpaque())
    work()
    pthread_setspecific(contextKey, nil)
    withExtendedLifetime(context) {}
  }

  /// The thread's transfer buffer, allocated on first use and kept until `freeBuffer` is called or the thread exits.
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

  /// Frees the thread's buffer. Call it only between jobs, when the buffer is not borrowed.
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
  package init(copying bytes: RawSpan) {
    self = bytes.withUnsafeBytes { Array($0) }
  }

  /// Appends a copy of the bytes.
  package mutating func append(copying bytes: RawSpan) {
    bytes.withUnsafeBytes { append(contentsOf: $0) }
  }

  /// Calls `body` with the bytes as a `RawSpan`.
  @inline(__always)
  package func withBytes<Result, Failure: Error>(
    _ body: (RawSpan) throws(Failure) -> Result
  ) throws(Failure) -> Result {
    try body(span.bytes)
  }
}

extension Array<UInt8> {
  /// Calls `body` with the bytes as a `MutableRawSpan`.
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
  /// Calls `body` with the bytes as a `RawSpan`.
  @inline(__always)
  package func withBytes<Result, Failure: Error>(
    _ body: (RawSpan) throws(Failure) -> Result
  ) throws(Failure) -> Result {
    try body(span.bytes)
  }
}

extension MutableRawSpan {
  /// Copies as many of the bytes as fit to the start of this span, and returns their number.
  package mutating func copy(_ bytes: RawSpan) -> Int {
    let count = min(byteCount, bytes.byteCount)
    withUnsafeMutableBytes { target in
      bytes.withUnsafeBytes { target.copyMemory(from: .init(rebasing: $0.prefix(count))) }
    }
    return count
  }
}
