import KVCore
import KVHTTP
import Testing
import TestSupport

@testable import KVCluster

private func at(_ seconds: Double) -> Instant { Instant(nanoseconds: Int64(seconds * 1e9)) }

@Suite struct SettingsLeaseTests {
  private let five = StoringHosts(others: ["b", "c", "d", "e"], includesOwn: true)

  @Test func itRunsFromTheOldestQuestionThatAMajorityNeeds() {
    var lease = SettingsLease()
    lease.recordConfirmation("b", askedAt: at(10))
    #expect(lease.expiryTime(among: five) == nil)
    lease.recordConfirmation("c", askedAt: at(12))
    #expect(lease.expiryTime(among: five) == at(15))
    // An answer that was long on its way takes nothing back.
    lease.recordConfirmation("c", askedAt: at(1))
    lease.recordConfirmation("d", askedAt: at(13))
    #expect(lease.expiryTime(among: five) == at(17))
    #expect(lease.isConfirmed(by: "b", at: at(14.9)) && !lease.isConfirmed(by: "b", at: at(15)))
  }

  @Test func aHostThatOnlyRelaysNeedsAMajorityOfTheOthers() {
    var lease = SettingsLease()
    let hosts = StoringHosts(others: ["a", "b", "c"], includesOwn: false)
    lease.recordConfirmation("a", askedAt: at(1))
    #expect(lease.expiryTime(among: hosts) == nil)
    lease.recordConfirmation("b", askedAt: at(2))
    #expect(lease.expiryTime(among: hosts) == at(6))
  }

  @Test func allAreAskedWithoutALeaseAndFewWhileItRuns() {
    var lease = SettingsLease()
    #expect(lease.hostsToAsk(among: five, at: at(0)) == five.others)
    for (index, host) in five.others.enumerated() { lease.recordConfirmation(host, askedAt: at(Double(index) / 2)) }
    #expect(lease.hostsToAsk(among: five, at: at(2.9)).isEmpty)
    #expect(lease.hostsToAsk(among: five, at: at(3.1)) == ["d", "c"])
    #expect(lease.hostsToAsk(among: five, at: at(6)) == five.others)
  }

  @Test(arguments: [
    (2, 1, false), (3, 1, false), (3, 2, true), (4, 2, false), (4, 3, true), (5, 2, false), (5, 3, true),
  ])
  func absentHostsThatCouldVouchForEachOtherAreKnown(count: Int, absentCount: Int, haveMajority: Bool) {
    let hosts = StoringHosts(others: (1..<count).map { "\($0)" }, includesOwn: true)
    #expect(hosts.haveMajority(among: hosts.others.prefix(absentCount) + ["relay"]) == haveMajority)
  }
}

@Suite struct ClockReadingsTests {
  private static let right: Int64 = 1_800_000_000_000_000_000

  @Test(arguments: 2...6, [Int64(-1e16), Int64(1e16)])
  func oneWrongClockMakesNothingEarly(count: Int, error: Int64) throws {
    for wrong in 0..<count {
      var readings = ClockReadings()
      let time = { (host: Int) in Self.right + (host == wrong ? error : 0) }
      for host in 1..<count { readings.note(time(host), of: "\(host)", at: at(5)) }
      let passed = try #require(readings.majorityTimeNanoseconds(own: time(0), at: at(5), isOnlyHost: false))
      let floor = try #require(readings.floorOffsetNanoseconds(own: time(0), at: at(5), valuesExpire: true))
      #expect(passed <= Self.right && floor + at(5).nanoseconds >= Self.right)
      if count > 2 { #expect(passed == Self.right && floor + at(5).nanoseconds == Self.right) }
    }
  }

  @Test func aHostThatHearsNoOtherKnowsNoTimeUnlessItIsTheOnlyOne() {
    var readings = ClockReadings()
    readings.note(Self.right, of: "b", at: at(0))
    #expect(readings.majorityTimeNanoseconds(own: Self.right, at: at(30), isOnlyHost: false) == nil)
    #expect(readings.floorOffsetNanoseconds(own: Self.right, at: at(0), valuesExpire: false) == nil)
    #expect(ClockReadings().majorityTimeNanoseconds(own: Self.right, at: at(30), isOnlyHost: true) == Self.right)
  }
}

@Suite struct ExpiryScheduleTests {
  private func date(_ seconds: Int) -> HTTPDate { HTTPDate(secondsSince1970: seconds) }

  @Test(arguments: [1, 4, 60, 80, 3600, 6000, 86_400, 604_800, Expiry.secondsMax])
  func aValueIsDueAfterItsTimeAndGoneWithinThePromise(span: Int) throws {
    let schedule = try #require(ExpirySchedule(Expiry(.after(seconds: span))))
    let isDue = { schedule.isDue(byteCount: 1, storedAt: date(100), isFirstOwner: $1, at: date(100 + span + $0)) }
    #expect(!isDue(1, true) && isDue(2, true) && !isDue(2, false) && isDue(2 + schedule.periodSeconds, false))
    #expect(2 + 2 * schedule.periodSeconds < max(60, span / 100))
  }

  @Test func sizesAreExclusiveAndADisabledRuleHasNoSchedule() throws {
    var expiry = Expiry(.at(date(50)))
    (expiry.largerThanBytes, expiry.smallerThanBytes) = (10, 12)
    let schedule = try #require(ExpirySchedule(expiry))
    #expect(
      (9...13).filter { schedule.isDue(byteCount: $0, storedAt: date(0), isFirstOwner: true, at: date(60)) } == [11])
    #expect(schedule.earliestSeconds(storedAt: date(0)) == date(52).secondsSince1970)
    expiry.isEnabled = false
    #expect(ExpirySchedule(expiry) == nil)
  }

  @Test func uploadsAreAbortedBelowThePrefixAlone() throws {
    var (settings, expiry) = (SharedSettings(), Expiry(nil))
    expiry.uploadSeconds = 100
    settings.replaceRules(where: { _ in false }, by: [PrefixRule(prefix: Array("b/".utf8), .expiry(expiry))])
    #expect(settings.abortsUpload(of: try Key(text: "b/k"), begunAt: date(0), at: date(102)))
    #expect(!settings.abortsUpload(of: try Key(text: "b/k"), begunAt: date(0), at: date(101)))
    #expect(!settings.abortsUpload(of: try Key(text: "bb/k"), begunAt: date(0), at: date(102)))
  }
}

@Suite struct SettingsVersionTests {
  private static func drawn(_ random: inout SeededGenerator) throws -> SettingsVersion {
    var settings = SharedSettings()
    for number in 0..<UInt8.random(in: 0...3, using: &random) {
      let secret = Bool.random(using: &random) ? "a/secret+#\(number)\\" : nil
      let grants = try Grants(parsing: ["all", "read,manage:a%20b/ status"].randomElement(using: &random) ?? "")
      try settings.add(
        Token(name: "k\(number)", digest: .init(repeating: number, count: 32), grants: grants, signingSecret: secret))
    }
    var expiry = Expiry(Bool.random(using: &random) ? .after(seconds: 7) : .at(HTTPDate(secondsSince1970: 86_400)))
    (expiry.tags, expiry.uploadSeconds) = ([Expiry.Tag(name: "ä", value: "")], Int.random(in: 1...99, using: &random))
    (expiry.smallerThanBytes, expiry.isEnabled) = (
      Int.random(in: 0...(.max), using: &random), Bool.random(using: &random)
    )
    let effects: [PrefixRule.Effect] = [.expiry(expiry), .origins(AllowedOrigins(["https://*.example.com"]))]
    let rules = effects.map { PrefixRule(prefix: [UInt8.random(in: 1...255, using: &random)], name: "id", $0) }
    settings.replaceRules(where: { _ in false }, by: rules)
    settings.setPolicy(
      of: "b", text: Array("{}".utf8),
      rules: [PrefixRule(prefix: Array("b/".utf8), .publicAccess(PublicAccess([.read, .list])))])
    return SettingsVersion(settings, SettingsStamp.none.next(nonce: random.next()))
  }

  @Test func itReadsBackAndDamageIsRefusedOrReadsBackToo() throws {
    var random = SeededGenerator(seed: 58)
    for _ in 0..<200 {
      let version = try Self.drawn(&random)
      var bytes = version.bytes
      #expect(try SettingsVersion(bytes) == version)
      #expect((try? SettingsVersion(Array(bytes.prefix(Int.random(in: 0..<bytes.count, using: &random))))) == nil)
      bytes[Int.random(in: 0..<bytes.count, using: &random)] = UInt8.random(in: 0...255, using: &random)
      if let other = try? SettingsVersion(bytes) { #expect(try SettingsVersion(other.bytes) == other) }
    }
  }

  @Test func theFormatStaysAsItIs() throws {
    var settings = SharedSettings()
    settings.set(.expiry(Expiry(.after(seconds: 5))), for: [0x61])
    let body =
      "0000000000000001" + "0000000000000002" + "00000000" + "00000001" + "0000000161" + "00" + "01"
      + "010000000000000005" + "00000000" + "00000000" + "0100" + "00000000"
    let expected = Array("kvnode settings 1\n".utf8) + (try #require(Hexadecimal.bytes(Array(body.utf8)[...])))
    #expect(SettingsVersion(settings, SettingsStamp.none.next(nonce: 2)).bytes == expected)
  }
}
