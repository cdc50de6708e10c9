import KVCluster
import KVCore
import KVLinux
import Synchronization
import TestSupport
import Testing

@testable import KVReplica

/// Questions to the same owner go together, and each is answered once.
@Suite struct BatcherTests {
  private let route = Batcher<ReadRequest, ReadResponse>.Route(to: "node2", from: Wire.executor)
  private let backgroundTasks = BackgroundTasks(on: [Wire.executor])
  private let batches: Batcher<ReadRequest, ReadResponse>

  init() { batches = Batcher(backgroundTasks: backgroundTasks, timeout: .seconds(3600)) }

  private func question(_ name: String) throws -> ReadRequest { ReadRequest(epoch: 1, key: try Key(text: name)) }

  /// Asks all questions while two messages are under way, and returns what was sent, in order, and what was told of each.
  private func run(
    _ names: [String], answer: @escaping @Sendable ([ReadRequest]) -> [ReadResponse]?
  ) async throws -> (sent: [[ReadRequest]], told: [ReadResponse?]) {
    let sent = Mutex<[[ReadRequest]]>([])
    let (opened, gate) = AsyncStream.makeStream(of: Void.self)
    let (told, teller) = AsyncStream.makeStream(of: (Int, ReadResponse?).self)
    let isOpen = Mutex(false)
    let ask: @Sendable ([ReadRequest]) async -> [ReadResponse]? = { questions in
      sent.withLock { $0.append(questions) }
      if !isOpen.withLock({ $0 }) { for await _ in opened {} }
      return answer(questions)
    }
    let work = Task { await backgroundTasks.run() }
    for (index, name) in names.enumerated() {
      batches.ask(try question(name), route, by: ask) { teller.yield((index, $0)) }
    }
    isOpen.withLock { $0 = true }
    gate.finish()
    var answers = [ReadResponse?](repeating: nil, count: names.count)
    var count = 0
    for await (index, answer) in told {
      answers[index] = answer
      count += 1
      if count == names.count { break }
    }
    work.cancel()
    return (sent.withLock { $0 }, answers)
  }

  @Test func whatComesMeanwhileGoesTogetherAndTheSameOnlyOnce() async throws {
    let names = (0..<100).map { "key\($0 % 50)" }
    let (sent, told) = try await run(names) { $0.map { .otherLayout(UInt64($0.key.slot.group)) } }
    let groups = try names.map { ReadResponse.otherLayout(UInt64(try Key(text: $0).slot.group)) }
    #expect(told == groups)
    #expect(sent.count <= 4)
    #expect(sent.allSatisfy { Set($0).count == $0.count && $0.count <= ReadRequest.countMax })
  }

  @Test(arguments: [nil, []] as [[ReadResponse]?]) func allAreToldIfAnswersAreMissing(answers: [ReadResponse]?)
    async throws
  {
    let (_, told) = try await run((0..<10).map { "key\($0)" }) { _ in answers }
    #expect(told == Array(repeating: nil, count: 10))
  }

  /// An answer to what was asked before says nothing of what has happened since.
  @Test func whatIsUnderWayIsAskedAgain() async throws {
    let told = try await withMessages(backgroundTasks, batches) { sent, ask in
      var sent = sent.makeAsyncIterator()
      var messages: [[ReadRequest]] = []
      for _ in 0..<2 {
        ask("hung1")
        if let message = await sent.next() { messages.append(message) }
      }
      #expect(messages.map(\.count) == [1, 1])
    }
    #expect(told == ["hung1", "hung1"])
  }

  @Test(arguments: [Duration.zero, .milliseconds(200)]) func messagesThatHangHoldUpNoOther(patience: Duration)
    async throws
  {
    let told = try await withMessages(
      backgroundTasks, Batcher<ReadRequest, ReadResponse>(backgroundTasks: backgroundTasks, timeout: patience)
    ) {
      sent, ask in
      var sent = sent.makeAsyncIterator()
      for name in ["hung1", "hung2", "hung3", "key"] {
        ask(name)
        _ = await sent.next()
      }
    }
    #expect(told.sorted() == ["hung1", "hung2", "hung3", "key"])
  }

  /// Runs a body that is told of each message as it is sent, and asks by name. Messages wait until it ends; returns of whom
  /// the listeners were told.
  private func withMessages(
    _ backgroundTasks: BackgroundTasks, _ batches: Batcher<ReadRequest, ReadResponse>,
    _ body: (AsyncStream<[ReadRequest]>, (String) -> Void) async throws -> Void
  ) async throws -> [String] {
    let (sent, sender) = AsyncStream.makeStream(of: [ReadRequest].self)
    let (opened, gate) = AsyncStream.makeStream(of: Void.self)
    let (told, teller) = AsyncStream.makeStream(of: String.self)
    let route = route
    var askedCount = 0
    let work = Task { await backgroundTasks.run() }
    try await body(sent) { name in
      guard let question = try? question(name) else { return }
      askedCount += 1
      batches.ask(
        question, route,
        by: { questions in
          sender.yield(questions)
          for await _ in opened {}
          return nil
        }, { _ in teller.yield(name) })
    }
    gate.finish()
    var names: [String] = []
    for await name in told {
      names.append(name)
      if names.count == askedCount { break }
    }
    work.cancel()
    return names
  }

  @Test(arguments: [1, 2]) func aBatchWithTooFewReadersIsNotSent(readerCount: Int) async throws {
    let batches = Batcher<ReadRequest, ReadResponse>(backgroundTasks: backgroundTasks, readersMin: 2)
    let (told, teller) = AsyncStream.makeStream(of: ReadResponse?.self)
    for _ in 0..<readerCount { batches.ask(try question("key"), route, by: { _ in [.busy] }, { teller.yield($0) }) }
    let work = Task { await backgroundTasks.run() }
    let answers = await told.prefix(readerCount).reduce(into: []) { $0.append($1) }
    work.cancel()
    #expect(answers == (readerCount == 1 ? [nil] : [.busy, .busy]))
  }

  @Test func noMoreWaitThanTheLimit() throws {
    let refused = Mutex(0)
    for index in 0..<5000 {
      batches.ask(try question("key\(index)"), route, by: { _ in nil }) { answer in
        if answer == nil { refused.withLock { $0 += 1 } }
      }
    }
    #expect(refused.withLock { $0 } == 5000 - Batcher<ReadRequest, ReadResponse>.waitingMax)
  }
}
