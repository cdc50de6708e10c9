import KVCore
import KVLinux
import Testing
import TestSupport

@testable import KVStore

/// The space of values that are there no more.
@Suite(.hangLimit) struct FreedSpaceTests {
  /// It takes a while to free it. The next request on a connection would come only after that.
  @Test(arguments: [false, true]) func nobodyWaitsForIt(isDeleted: Bool) async throws {
    let (begun, mayEnd) = (Semaphore(), Semaphore())
    let closer = try FileCloser { _ in
      begun.signal()
      mayEnd.wait()
    }
    let fixture = try StoreFixture(durability: .relaxed, closer: closer)
    let key = try Key(text: "large")
    try await fixture.put(key, [UInt8](repeating: 1, count: 1 << 20))
    if isDeleted {
      _ = try await fixture.store.writer.delete(key)
    } else {
      try await fixture.put(key, [UInt8](repeating: 2, count: 1 << 20))
    }
    begun.wait()
    #expect(try fixture.get(key)?.first == (isDeleted ? nil : 2))
    mayEnd.signal()
    closer.finish()
  }
}
