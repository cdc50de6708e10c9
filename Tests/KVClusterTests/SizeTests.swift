import KVCore
import TestSupport
import Testing

@testable import KVCluster

@Suite struct SizeTests {
  private static let layout = Layout(first: memberList([1, 2, 3, 4, 5]), proposal: ballot(1))
  private static let size = PrefixQuota(prefix: Array("team/".utf8), bytes: 1 << 40)

  private static func sums(_ byteCount: Int) -> OwnerSums {
    var sums = OwnerSums()
    sums.add(byteCount, to: Member(1))
    return sums
  }

  @Test(arguments: 0..<20) func eachValueCountsOnceWhateverOneHostHasMissed(round: Int) {
    var random = SeededGenerator(round: round, 0x517e)
    let stale = Member(.random(in: 1...5, using: &random))
    var (answers, total) = ([Member: OwnerSums](), 0)
    for _ in 0..<200 {
      let counters = Self.layout.countingMembers(of: Slot(number: .random(in: 0..<Slot.count, using: &random)))
      let byteCount = random.size(through: 1 << 30)
      total += byteCount
      for member in counters where member != stale || random.once(in: 2) {
        answers[member, default: OwnerSums()].add(byteCount, to: counters[0])
      }
    }
    #expect(QuotaCount(answers, uncountedOwners: []).sums.totalBytes == total)
    answers[stale] = nil
    #expect(QuotaCount(answers, uncountedOwners: []).sums.totalBytes == total)
  }

  @Test func onlyASlotWithoutBothCountersIsAGap() {
    #expect(Self.layout.uncountedOwners(without: [Member(1), Member(3)]).isEmpty)
    #expect(Self.layout.uncountedOwners(without: [Member(2), Member(3)]) == [Member(2)])
  }

  /// A count sees what was stored when it began, and writes end while it is under way.
  @Test(arguments: 0..<20) func noWriteOfThisHostIsEverLeftOut(round: Int) {
    var (random, account) = (SeededGenerator(round: round, 0xacc0), QuotaAccount())
    var (stored, open, now) = (0, [Int](), Instant(nanoseconds: 0))
    var running = (mark: account.beginCount(at: now), seen: 0)
    func endCount() {
      now = now.advanced(by: .seconds(1))
      account.record(
        QuotaCount([Member(1): Self.sums(running.seen)], uncountedOwners: []), begunAt: running.mark, at: now)
      running = (account.beginCount(at: now), stored)
    }
    for _ in 0..<300 {
      if random.once(in: 4) {
        endCount()
      } else if random.once(in: 2), let byteCount = open.popLast() {
        stored += random.once(in: 4) ? 0 : byteCount
        account.endClaim(bytes: byteCount)
      } else {
        open.insert(random.size(through: 1 << 30), at: 0)
        account.claim(bytes: open[0])
      }
      #expect(account.claimedUse(of: Self.size).usedBytes >= open.reduce(stored, +))
    }
    let number = account.requestCount()
    endCount()
    #expect(!account.hasCount(number))
    endCount()
    #expect(account.hasCount(number) && account.claimedUse(of: Self.size).usedBytes == open.reduce(stored, +))
  }

  @Test func messagesAreReadAsWrittenAndNoSumOverflows() throws {
    let question = PeerRequest.sizes(PrefixSumsRequest(layoutVersion: 7, member: Member(2), prefixes: [[1], [2, 3]]))
    #expect(try PeerRequest(question.bytes) == question)
    let answer = PeerResponse.sizes([nil, OwnerSums(), Self.sums(.max)])
    #expect(try PeerResponse(answer.bytes) == answer)
    let count = QuotaCount(
      [Member(1): Self.sums(.min), Member(2): Self.sums(.max), Member(3): Self.sums(.max)], uncountedOwners: [])
    #expect(count.sums.totalBytes == PrefixQuota.byteCounts.upperBound)
  }

  @Test func aClusterHasOnlySoManySizes() throws {
    var settings = SharedSettings()
    for number in 0..<PrefixQuota.countMax { settings.set(.quota(bytes: 4096 + number), for: Array("\(number)/".utf8)) }
    try settings.checkQuotas(after: SharedSettings(), isConfined: false, "RULES")
    #expect(
      try SettingsVersion(SettingsVersion(settings, SettingsStamp.none.next(nonce: 1)).bytes).settings == settings)
    let earlier = settings
    settings.set(.quota(bytes: 4096), for: Self.size.prefix)
    #expect(throws: Failure.self) { try settings.checkQuotas(after: earlier, isConfined: false, "RULES") }
  }
}
