import KVCore
import Testing
import TestSupport

@testable import KVServer

@Suite struct RelayAttemptsTests {
  private let silence = Failure(.unavailable, "GET k: no answer")

  /// Each owner that is asked while all are silent, with the seconds that it gets; 0 for all of `IdleTimeout=`.
  private func course(_ operation: Operation, owners names: [String]) throws -> [String] {
    let owners = try names.map { Peer(name: $0, address: try PeerAddress(parsing: "127.0.0.1:1")) }
    var attempts = RelayAttempts(
      ValueRequest(operation, try Key(text: "k")), at: owners[0], or: Array(owners[1...]), Limits())
    var course: [String] = []
    repeat {
      course.append("\(attempts.owner.name) \(attempts.answerTimeout?.components.seconds ?? 0)")
    } while course.count < 10 && (try? attempts.advance(after: silence, .headSent)) != nil
    return course
  }

  /// The first two may be waiting for the third themselves, and can answer once they have given up on it.
  @Test func aLastOwnerThatHangsDoesNotKeepAReadFromThoseThatWerePassedOver() throws {
    #expect(try course(.get, owners: ["a", "b", "c"]) == ["a 1", "b 1", "c 6", "a 6", "c 0"])
  }

  @Test func theReasonOfAnOwnerThatIsUpOutranksTheSilenceOfOthers() throws {
    let owners = try ["a", "b", "c"].map { Peer(name: $0, address: try PeerAddress(parsing: "127.0.0.1:1")) }
    var attempts = RelayAttempts(
      ValueRequest(.get, try Key(text: "k")), at: owners[0], or: Array(owners[1...]), Limits())
    try attempts.advance(after: Failure(.unavailable, "too few copies"), .answered)
    try attempts.advance(after: silence, .connecting)
    let failure = #expect(throws: Failure.self) { try attempts.advance(after: silence, .connecting) }
    #expect(failure?.message == "too few copies")
  }

  @Test func anOnlyOwnerAndTheLastForAWriteGetAllTheTime() throws {
    #expect(try course(.get, owners: ["a"]) == ["a 0"])
    #expect(try course(.put, owners: ["a", "b", "c"]) == ["a 6", "b 6", "c 0"])
  }
}
