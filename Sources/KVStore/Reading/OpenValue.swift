import KVCore
import KVLinux
import Synchronization

/// A small value that was read lately.
package final class OpenValue: Sendable {
  package let value: StoredValue
  private let firstPrepared = AtomicLazyReference<PreparedValue>()
  /// When it was last seen to be the same; 0 where no reader has looked since it is kept.
  private let seenAtNanoseconds = Atomic<Int64>(0)

  init(_ value: consuming StoredValue) { self.value = value }

  /// What it is answered with, made when it is first asked for.
  package var prepared: PreparedValue {
    firstPrepared.load() ?? firstPrepared.storeIfNil(PreparedValue(value))
  }

  /// What is overwritten or deleted loses its name, and what is changed, by hand or by a check, gets a later time of change:
  /// both can be seen of an open file, which takes no disk (fstat(2)). For a moment that is not looked for again.
  func isCurrent(trust: Duration) -> Bool {
    let now = Instant.now
    let seenAtNanoseconds = seenAtNanoseconds.load(ordering: .relaxed)
    if seenAtNanoseconds > 0, now.since(Instant(nanoseconds: seenAtNanoseconds)) < trust { return true }
    guard (try? value.file.status()) == value.status else { return false }
    self.seenAtNanoseconds.store(now.nanoseconds, ordering: .relaxed)
    return true
  }
}

/// What a value that is read again and again is answered with. Without it and the moment of trust, small GETs are a third slower.
package final class PreparedValue: Sendable {
  private static let bytesMax = 4096

  package let head: ValueHead
  /// All bytes, if they are few.
  private let bytes: [UInt8]?

  fileprivate init(_ value: borrowing StoredValue) {
    var head = value.head
    head.prepare(now: .now)
    self.head = head
    bytes = head.byteCount <= Self.bytesMax ? value.cachedBytes(0..<head.byteCount) : nil
  }

  /// The bytes at the offsets, where they are here.
  package func bytes(_ offsets: Range<Int>) -> [UInt8]? {
    bytes.map { offsets.count == $0.count ? $0 : Array($0[offsets]) }
  }
}
