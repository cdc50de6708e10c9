import KVCluster
import KVCore
import Testing

@testable import KVReplica

@Suite struct UnansweredAcceptsTests {
  private let member = Member(1)

  @Test(arguments: [false, true])
  func onlyAnAnswerShowsThatAQueueMoves(isAnswered: Bool) {
    var accepts = UnansweredAccepts()
    for _ in 0..<2 { accepts.begin(at: member, byteCount: 10) }
    #expect(accepts.endPeriod() == [])
    accepts.end(at: member, byteCount: 10, isAnswered: isAnswered)
    #expect(accepts.endPeriod() == (isAnswered ? [] : [member]))
    #expect(accepts.endPeriod() == [member])
    #expect(accepts.byteCount(at: member) == 10)
    #expect(accepts.count(at: [member, Member(2)]) == 1)
  }

  @Test func aQueueThatWasEmptyMeanwhileIsNotStuck() {
    var accepts = UnansweredAccepts()
    for _ in 0..<2 {
      accepts.begin(at: member, byteCount: 10)
      #expect(accepts.endPeriod() == [])
      accepts.end(at: member, byteCount: 10, isAnswered: false)
    }
    #expect(accepts.count(at: [member]) == 0)
  }
}
