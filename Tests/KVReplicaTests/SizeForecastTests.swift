import KVCluster
import KVCore
import KVHTTP
import Synchronization
import TestSupport
import Testing

@testable import KVReplica

/// Those who want small values of one owner at the same time fetch them together, and each gets his own.
@Suite(.hangLimit) struct JointFetchesTests {
  private let line = FetchLine()

  private static func question(_ number: Int) throws -> ReadQuestion {
    ReadQuestion(epoch: 1, key: try Key(text: "key\(number)"))
  }

  /// A value that tells its key.
  private static func value(of question: ReadQuestion) -> ValueAnswer {
    let bytes = question.key.bytes
    let head = ValueHead(byteCount: bytes.count, checksum: nil, modifiedAt: HTTPDate(secondsSince1970: 1))
    return .value(SmallValue(head, bytes))
  }

  /// Has somebody gather so many others, and then ask. `meanwhile` is done while they wait for that. Returns how many questions
  /// went together each time, and what each was told, the first one in front.
  private func run(
    others count: Int, answer: @escaping @Sendable ([ReadQuestion]) -> [ValueAnswer]?,
    meanwhile: () async throws -> Void = {}
  ) async throws -> (asked: [Int], told: [ValueAnswer]) {
    let asked = Mutex<[Int]>([])
    let (gate, opener) = AsyncStream.makeStream(of: Void.self)
    let (started, starter) = AsyncStream.makeStream(of: Void.self)
    let line = line
    let fetch: @Sendable (Int, ReadQuestion) async -> (Int, ValueAnswer) = { number, question in
      let told = await line.fetch(question) {
        starter.yield()
        for await _ in gate {}
      } _: { questions in
        asked.withLock { $0.append(questions.count) }
        return answer(questions)
      }
      return (number, told)
    }
    let questions = try (0...count).map(Self.question)
    let told = try await withThrowingTaskGroup(of: (Int, ValueAnswer).self) { group in
      for (number, question) in questions.enumerated() {
        group.addTask { await fetch(number, question) }
        if number == 0 { for await _ in started { break } }
      }
      while line.gatheredCount < count { await Task.yield() }
      try await meanwhile()
      opener.finish()
      return try await group.reduce(into: [ValueAnswer](repeating: .alone, count: questions.count)) { $0[$1.0] = $1.1 }
    }
    return (asked.withLock { $0 }, told)
  }

  @Test func thoseWhoAreThereGoTogether() async throws {
    let (asked, told) = try await run(others: 50) { $0.map(Self.value) }
    #expect(asked == [51])
    #expect(told == (try (0...50).map { Self.value(of: try Self.question($0)) }))
    #expect(line.gatheredCount == 0)
  }

  @Test func whoeverIsAloneAsksForHimself() async throws {
    let (asked, told) = try await run(others: 0) { $0.map(Self.value) }
    #expect(asked == [])
    #expect(told == [.alone])
  }

  @Test func whoeverFindsNoRoomGathersOthers() async throws {
    let line = line
    let (asked, told) = try await run(others: ReadQuestion.countMax - 1) {
      $0.map(Self.value)
    } meanwhile: {
      let question = try Self.question(100)
      #expect(await line.fetch(question, gather: {}, { _ in [] }) == .alone)
    }
    #expect(asked == [ReadQuestion.countMax])
    #expect(!told.contains(.alone))
  }

  @Test(arguments: [nil, []] as [[ValueAnswer]?])
  func whereThereIsNoAnswerEverybodyIsToAskForHimself(answer: [ValueAnswer]?) async throws {
    for _ in 0..<FetchLine.smallCountMin { line.note(bytes: 0) }
    let (asked, told) = try await run(others: 50) { _ in answer }
    #expect(asked == [51])
    #expect(told == Array(repeating: .alone, count: 51))
    #expect(!line.expectsSmall)
  }

  @Test func smallValuesAreExpectedAfterSmallOnes() {
    for _ in 1..<FetchLine.smallCountMin { line.note(bytes: FetchLine.smallBytesMax) }
    #expect(!line.expectsSmall)
    line.note(bytes: FetchLine.smallBytesMax)
    #expect(line.expectsSmall)
    line.note(bytes: FetchLine.smallBytesMax + 1)
    #expect(!line.expectsSmall)
  }
}
