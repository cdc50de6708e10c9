import KVCore
import KVLinux
import Testing
import TestSupport

@testable import KVServer

@Suite struct AdmissionTests {
  private func limits(_ clientsMax: Int, peers peersMax: Int = 2) -> Admission.Limits {
    Admission.Limits(clientsMax: clientsMax, peersMax: peersMax)
  }

  /// Places that stay taken until the array goes away.
  private final class Taken {
    let place: ConnectionPermit

    init?(_ place: consuming ConnectionPermit?) {
      guard let place else { return nil }
      self.place = place
    }
  }

  private struct NoPlace: Error {}

  private func enter(_ admission: Admission, _ limits: Admission.Limits) throws -> ConnectionPermit {
    guard let place = admission.acquirePermit(limits, at: time(0)) else { throw NoPlace() }
    return place
  }

  private func hasPlace(_ admission: Admission, _ limits: Admission.Limits) -> Bool {
    Taken(admission.acquirePermit(limits, at: time(0))) != nil
  }

  private func isUndecided(_ taken: Taken) -> Bool { taken.place.isUndecided }

  @Test func servesAsManyAsAllowedAndAwaitsTheNextOnesRequest() throws {
    let admission = Admission()
    let taken = (0..<4).compactMap { _ in Taken(admission.acquirePermit(limits(3), at: time(0))) }
    #expect(taken.map(isUndecided) == [false, false, false, true])
    #expect(admission.counts == (clients: 3, peers: 0))
  }

  @Test func whoeverLeavesMakesRoom() {
    let admission = Admission()
    var first = Taken(admission.acquirePermit(limits(1), at: time(0)))
    #expect(first != nil)
    first = nil
    #expect(admission.servedCount == 0)
    #expect(Taken(admission.acquirePermit(limits(1), at: time(0))).map(isUndecided) == false)
  }

  @Test func aClientIsToldThatThereAreTooManyWhileThereAre() throws {
    let admission = Admission()
    var first = Taken(admission.acquirePermit(limits(1), at: time(0)))
    var second = try enter(admission, limits(1))
    #expect(first != nil)
    let isAdmittedFirst = second.assignRole(asPeer: false)
    first = nil
    let isAdmittedThen = second.assignRole(asPeer: false)
    #expect([isAdmittedFirst, isAdmittedThen] == [false, true])
    #expect(admission.counts == (clients: 1, peers: 0))
  }

  @Test func clientsDoNotShutOutOtherNodes() throws {
    let admission = Admission()
    let clients = (0..<10).compactMap { _ in Taken(admission.acquirePermit(limits(4), at: time(0))) }
    #expect(clients.count == 10)
    var first = try enter(admission, limits(4))
    var second = try enter(admission, limits(4))
    var third = try enter(admission, limits(4))
    let admitted = [first.assignRole(asPeer: true), second.assignRole(asPeer: true), third.assignRole(asPeer: true)]
    #expect(admitted == [true, true, false])
    #expect(admission.counts == (clients: 4, peers: 2))
  }

  @Test func otherNodesTakeNoPlaceOfAClient() throws {
    let admission = Admission()
    var peer = try enter(admission, limits(1))
    let isAdmitted = peer.assignRole(asPeer: true)
    #expect(isAdmitted)
    #expect(admission.counts == (clients: 0, peers: 1))
    let client = Taken(admission.acquirePermit(limits(1), at: time(0)))
    #expect(client.map(isUndecided) == false)
  }

  @Test func theNewestComerTakesThePlaceOfWhoeverHasKeptHisWaitingForLongest() throws {
    let admission = Admission()
    let client = Taken(admission.acquirePermit(limits(1), at: time(0)))
    var silent = (0..<32).compactMap { _ in Taken(admission.acquirePermit(limits(1), at: time(0))) }
    #expect(client != nil && silent.count == 32)
    // Each may come for as long as those that had to give up their places are on their way out.
    let more = (0..<32).compactMap { _ in Taken(admission.acquirePermit(limits(1), at: time(0))) }
    #expect(more.count == 32)
    #expect(!hasPlace(admission, limits(1)))
    silent = []
    #expect(hasPlace(admission, limits(1)))
  }

  @Test func anotherNodesConnectionTakesThePlaceOfOneThatIsIdle() throws {
    let admission = Admission()
    let client = Taken(admission.acquirePermit(limits(1), at: time(0)))
    var idle = try enter(admission, limits(1))
    var busy = try enter(admission, limits(1))
    var next = try enter(admission, limits(1))
    var tooMany = try enter(admission, limits(1))
    var admitted = [idle.assignRole(asPeer: true), busy.assignRole(asPeer: true)]
    idle.markIdle()
    admitted += [next.assignRole(asPeer: true), tooMany.assignRole(asPeer: true)]
    #expect(admitted == [true, true, true, false])
    let isStillThere = idle.assignRole(asPeer: true)
    #expect(!isStillThere)
    #expect(admission.counts == (clients: 1, peers: 2))
    #expect(client != nil)
  }

  private func time(_ seconds: Double) -> Instant { Instant(nanoseconds: Int64(seconds * 1e9)) }

  @Test func whoeverAsksTakesThePlaceOfTheClientThatHasBeenIdleForLongest() throws {
    let admission = Admission()
    var first = try enter(admission, limits(2))
    var second = try enter(admission, limits(2))
    var newcomer = try enter(admission, limits(2))
    var tooMany = try enter(admission, limits(2))
    second.markIdle(at: time(10))
    first.markIdle(at: time(11))
    var admitted = [newcomer.assignRole(asPeer: false, at: time(13)), tooMany.assignRole(asPeer: true, at: time(13))]
    #expect(admitted == [true, true])
    #expect([first.resume(), second.resume()] == [true, false])
    admitted = [first.assignRole(asPeer: false, at: time(13)), second.assignRole(asPeer: false, at: time(13))]
    #expect(admitted == [true, false])
    #expect(admission.counts == (clients: 2, peers: 1))
  }

  @Test func whoeverAsksTimeAndAgainKeepsHisPlace() throws {
    let admission = Admission()
    var busy = try enter(admission, limits(1))
    var newcomer = try enter(admission, limits(1))
    busy.markIdle(at: time(10))
    let isAdmittedAtOnce = newcomer.assignRole(asPeer: false, at: time(10.9))
    #expect(!isAdmittedAtOnce && busy.resume())
    busy.markIdle(at: time(11))
    let isAdmittedLater = newcomer.assignRole(asPeer: false, at: time(12))
    #expect(isAdmittedLater && !busy.resume())
  }

  @Test func whoeverWasIdleAndHasLeftGivesUpNothingMore() throws {
    let admission = Admission()
    var first = try enter(admission, limits(2))
    var second = try enter(admission, limits(2))
    var third = try enter(admission, limits(2))
    var fourth = try enter(admission, limits(2))
    var fifth = try enter(admission, limits(2))
    first.markIdle(at: time(10))
    second.markIdle(at: time(11))
    var admitted = [third.assignRole(asPeer: false, at: time(20))]
    _ = consume second
    admitted.append(fourth.assignRole(asPeer: false, at: time(20)))
    admitted.append(fifth.assignRole(asPeer: false, at: time(20)))
    #expect(admitted == [true, true, false])
    #expect(admission.counts == (clients: 2, peers: 0))
  }

  @Test func whoeverHasAskedSinceIsNotTakenForIdle() throws {
    let admission = Admission()
    var first = try enter(admission, limits(3))
    var second = try enter(admission, limits(3))
    var third = try enter(admission, limits(3))
    var fourth = try enter(admission, limits(3))
    var fifth = try enter(admission, limits(3))
    first.markIdle(at: time(10))
    second.markIdle(at: time(11))
    var admitted = [fourth.assignRole(asPeer: false, at: time(20))]
    // Those that were found idle then are others by now.
    third.markIdle(at: time(25))
    admitted.append(second.assignRole(asPeer: false))
    second.markIdle(at: time(28))
    admitted.append(fifth.assignRole(asPeer: false, at: time(30)))
    #expect(admitted == [true, true, true])
    #expect([first.resume(), second.resume(), third.resume()] == [false, true, false])
  }

  @Test func aNodeInAClientsPlaceMayAskAsAClient() throws {
    let admission = Admission()
    var guest = try enter(admission, limits(2, peers: 0))
    var newcomer = try enter(admission, limits(2, peers: 0))
    var admitted = [guest.assignRole(asPeer: true)]
    guest.markIdle()
    admitted += [guest.assignRole(asPeer: false), newcomer.assignRole(asPeer: false)]
    #expect(admitted == [true, true, true])
    #expect(admission.counts == (clients: 2, peers: 0))
  }

  @Test(arguments: [false, true]) func anIdleNodeInAClientsPlaceGivesWayAtOnce(toPeer isPeer: Bool) throws {
    let admission = Admission()
    var guest = try enter(admission, limits(1, peers: 0))
    var admitted = [guest.assignRole(asPeer: true)]
    var early = try enter(admission, limits(1, peers: 0))
    admitted.append(early.assignRole(asPeer: isPeer))
    guest.markIdle()
    var late = try enter(admission, limits(1, peers: 0))
    admitted += [late.assignRole(asPeer: isPeer), guest.resume()]
    #expect(admitted == [true, false, true, false])
  }

  @Test(arguments: [false, true])
  func aNewConnectionWithoutARequestDisplacesNoClient(isPeer: Bool) throws {
    let admission = Admission()
    var first = try enter(admission, limits(1))
    var second = try enter(admission, limits(1))
    let admitted = [second.assignRole(asPeer: false, at: time(0.9)), first.assignRole(asPeer: isPeer, at: time(0.9))]
    #expect(admitted == [true, isPeer])
    _ = consume first
    #expect(admission.counts == (clients: 1, peers: 0))
    let isStillAdmitted = second.assignRole(asPeer: false, at: time(2))
    #expect(isStillAdmitted)
  }

  @Test func asManyConnectionsAsClientsMayAwaitTheirFirstRequest() {
    let admission = Admission()
    let taken = (0..<200).compactMap { _ in Taken(admission.acquirePermit(limits(100), at: time(0))) }
    #expect(admission.recentRefusals(at: time(0)) == nil)
    #expect(hasPlace(admission, limits(100)))
    #expect(admission.recentRefusals(at: time(0))?.clientCount == 1)
    #expect(taken.count == 200)
  }

  @Test(arguments: [(peers: 50, undecided: 50), (peers: 500, undecided: 80)])
  func aBurstMayUseThePlacesThatPeersLeaveFree(peers: Int, undecided: Int) {
    let (admission, limits) = (Admission(), limits(10, peers: peers))
    let taken = (0..<10 + undecided).compactMap { _ in Taken(admission.acquirePermit(limits, at: time(0))) }
    #expect(admission.recentRefusals(at: time(0)) == nil)
    #expect(hasPlace(admission, limits))
    #expect(admission.recentRefusals(at: time(0))?.clientCount == 1)
    #expect(taken.count == 10 + undecided)
  }

  @Test func refusalsAreCountedUntilFiveMinutesPassWithoutOne() throws {
    let admission = Admission()
    let client = Taken(admission.acquirePermit(limits(1, peers: 0), at: time(0)))
    var late = try enter(admission, limits(1, peers: 0))
    let counts = { (now: Instant) in admission.recentRefusals(at: now).map { [$0.clientCount, $0.peerCount] } }
    var admitted = [late.assignRole(asPeer: false, at: time(10)), late.assignRole(asPeer: true, at: time(20))]
    #expect([counts(time(319)), counts(time(320))] == [[1, 1], nil])
    admitted.append(late.assignRole(asPeer: true, at: time(400)))
    #expect(counts(time(400)) == [0, 1])
    #expect(admitted == [false, false, false])
    #expect(client != nil)
  }

  @Test func aLowerLimitHoldsForNewcomersOnly() {
    let admission = Admission()
    let taken = (0..<5).compactMap { _ in Taken(admission.acquirePermit(limits(5), at: time(0))) }
    #expect(Taken(admission.acquirePermit(limits(2), at: time(0))).map(isUndecided) == true)
    #expect(admission.servedCount == 5)
    #expect(taken.count == 5)
  }

  @Test func theIdleQueueKeepsItsOrderWhateverIsAddedAndRemoved() {
    var generator = SeededGenerator(seed: 39)
    var (queue, expected) = (IdleQueue(), [Int]())
    for _ in 0..<5000 {
      let number = Int.random(in: 0..<8, using: &generator)
      if Bool.random(using: &generator) {
        queue.append(number)
        if !expected.contains(number) { expected.append(number) }
      } else {
        queue.remove(number)
        expected.removeAll { $0 == number }
      }
      #expect(queue.first == expected.first)
    }
  }

  @Test func countsAreRightUnderConcurrency() async {
    let admission = Admission()
    await withDiscardingTaskGroup { group in
      for number in 0..<8 {
        group.addTask {
          for _ in 0..<500 {
            guard var place = admission.acquirePermit(limits(4), at: time(0)) else { continue }
            guard place.assignRole(asPeer: number % 2 == 0, at: time(10)) else { continue }
            place.markIdle(at: time(1))
            _ = place.resume()
            _ = place.assignRole(asPeer: number % 2 == 0, at: time(10))
            place.markIdle(at: time(1))
            let counts = admission.counts
            #expect(counts.clients <= 4 && counts.peers <= 2)
          }
        }
      }
    }
    #expect(admission.counts == (clients: 0, peers: 0))
  }
}
