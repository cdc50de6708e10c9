import KVLinux
import Synchronization
import Testing
import TestSupport

@testable import KVWire

@Suite(.timeLimit(.minutes(10))) struct LingerTests {
  @Test(arguments: [
    (0, 30), (1, 30), (240 << 20, 30), (248 << 20, 31), (1 << 30, 128), (4800 << 20, 600), (.max, 600),
  ])
  func timeFollowsWhatWasAnnounced(byteCount: Int, seconds: Int) {
    #expect(Linger(announcedBytes: byteCount).timeout == .seconds(seconds))
  }

  @Test(arguments: [(0, nil), (1, 1 + (64 << 20)), (1 << 30, (1 << 30) + (64 << 20)), (.max, .max)] as [(Int, Int?)])
  func bytesFollowWhatWasAnnounced(byteCount: Int, bytesMax: Int?) {
    #expect(Linger(announcedBytes: byteCount).bytesMax == bytesMax)
  }

  private final class Closing: Sendable {
    let isOver = Atomic(false)
  }

  /// 24 bytes end a TLS session.
  @Test(arguments: [(0, true), (24, true), (8192, false)])
  func closingGoesAheadOfTransfersUnlessMuchHasCome(byteCount: Int, goesAhead: Bool) async throws {
    let executor = TestExecutor.make(threadCount: 1)
    let closing = Closing()
    try await onExecutor(executor) {
      let pair = try await Loopback.streams()
      var far = pair.far.take()
      try await far.send(Array(repeating: 0, count: byteCount))
      try await withThrowingDiscardingTaskGroup { group in
        group.addTask(executorPreference: executor) {
          await pair.near.take().closeGracefully()
          closing.isOver.store(true, ordering: .relaxed)
        }
        #expect(try await !far.fill(bytesMax: 1))
        // The closing task may have paused behind the bytes. After this it waits for the end.
        await IOExecutor.pause()
        try far.shutdownSending()
        await IOExecutor.pause()
        let wasClosed = closing.isOver.load(ordering: .relaxed)
        #expect(wasClosed == goesAhead)
      }
    }
  }
}
