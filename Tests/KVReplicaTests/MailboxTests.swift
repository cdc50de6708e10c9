import KVCore
import KVLinux
import TestSupport
import Testing

@testable import KVReplica

/// What others tell a task comes in order, whether it waits for that or not.
@Suite struct MailboxTests {
  private let mailbox = Mailbox<Int>()

  private func next(until deadline: Instant = .after(.seconds(600))) async -> Int? {
    await withTaskExecutorPreference(TestExecutor.shared) {
      switch await mailbox.next(until: deadline) {
      case .message(let message): message
      case .timedOut: nil
      case .cancelled: -1
      }
    }
  }

  @Test func whatWasToldBeforeComesInOrderAndLateToo() async throws {
    for message in 1...3 { mailbox.put(message) }
    for message in 1...3 { #expect(await next(until: .after(.zero)) == message) }
    #expect(await next(until: .after(.zero)) == nil)
  }

  @Test func whoWaitsIsToldAtOnce() async throws {
    async let waited = next()
    mailbox.put(7)
    #expect(await waited == 7)
  }

  @Test func whoIsCancelledWaitsNoMore() async throws {
    let waiting = Task { await next() }
    waiting.cancel()
    #expect(await waiting.value == -1)
  }
}
