import KVCore
import SimulationSupport

/// What must hold while one disk or link is slow. The times are those of the simulated clock.
extension NodeWorld {
  private static let syncSecondsMax = 2.0
  private static let noticeSeconds = 10.0
  /// A little longer than a host remembers how fast the others were.
  static let speedMemorySeconds = 35.0
  /// Writes are slowed once a backlog has grown for five minutes, or for a tenth of that in the small geometry.
  private static var endSeconds: Double { 45 + Geometry.period(seconds: 300).inSeconds }

  /// With disks or parts a write takes so many messages that most writes would meet a late one.
  private var needsSteadyNetwork: Bool { setting.has(.disks) || setting.has(.parts) }

  /// A client stores one new key after another.
  func liveWithSickHost() async throws {
    let members = driver.draw { $0.shuffled(administrator.members) }
    let (sick, asked, value) = (members[0], members[1], Values.bytes(of: 2))
    if needsSteadyNetwork { network.steady() }
    // The hosts remember the times that they measured during the earlier faults, and would go by those.
    await pause(Self.speedMemorySeconds)
    // With the usual retention, the collectors would read all these values from the slow disk each second.
    setPartRetention(.seconds(600))
    let owners = [asked.name, try await storingMember(of: sick)]
    driver.note("sick hosts", "\(sick.name) gets a slow disk")
    sick.slowSeconds = Self.syncSecondsMax
    let keys =
      administrator.copies == 1
      ? try await writeOnlyCopies(value, at: asked, beside: sick)
      : try await writeUntilSlowed(value, to: owners, among: members)
    sick.slowSeconds = 0
    try await catchUp(keys, value, at: asked)
  }

  /// All writes succeed, and only those wait that need the slow disk. Returns their keys.
  private func writeOnlyCopies(_ value: [UInt8], at asked: SimulatedHost, beside sick: SimulatedHost) async throws
    -> [String]
  {
    let keys = (0..<24).map { "sick\($0)" }
    var durations: [Double] = []
    for key in keys {
      let (start, count) = (driver.seconds, try sick.storedFiles().count)
      try await insist("PUT", key, value, at: asked)
      if try sick.storedFiles().count == count { durations.append(driver.seconds - start) }
    }
    // The record of an upload may lie there for a while.
    if !setting.has(.parts) { try checkSpared(durations) }
    return keys
  }

  private func checkSpared(_ durations: [Double]) throws {
    guard !durations.isEmpty, durations.sorted()[durations.count / 2] < Self.syncSecondsMax / 4 else {
      throw Violation("writes wait for a slow disk")
    }
  }

  /// At first writes are spared the slow disk of the first member; once that has fallen behind for long, they wait. Returns their keys.
  private func writeUntilSlowed(_ value: [UInt8], to owners: [String], among members: [SimulatedHost]) async throws
    -> [String]
  {
    let (sick, asked) = (members[0], members[1])
    let begun = driver.seconds
    var (keys, durations) = ([String](), [Double]())
    var (isNamed, isSlowed) = (false, false)
    while driver.seconds - begun < Self.endSeconds, !isSlowed {
      let (key, start) = ("sick\(keys.count)", driver.seconds)
      // The slow disk allows only a few writes in the time in which it must be noticed. If one of them met a late
      // message, a healthy host would seem about as slow, and the node would be right not to blame either.
      network.steady(needsSteadyNetwork || start - begun < Self.noticeSeconds)
      let text = try await insist("GET", "\(key)?owners", at: asked).text
      guard owners.allSatisfy({ text.contains("\"\($0)\"") }) else {
        keys.append("")
        continue
      }
      try await insist("PUT", key, value, at: asked)
      keys.append(key)
      if (Self.noticeSeconds..<2 * Self.noticeSeconds).contains(start - begun) {
        durations.append(driver.seconds - start)
      }
      await pause(0.2)
      if !isNamed, start - begun < 30 { isNamed = await reports(.slowDisk, sick) }
      // Parts have coordinators of their own.
      for host in setting.has(.parts) ? members.dropFirst() : [asked] where !isSlowed {
        isSlowed = await reports(.writesSlowed, host)
      }
    }
    network.steady(needsSteadyNetwork)
    try checkSpared(durations)
    guard isNamed else { throw Violation("the slow disk is not named") }
    guard isSlowed else { throw Violation("a slow disk falls behind without limit") }
    return keys.filter { !$0.isEmpty }
  }

  /// A link is slow twice, each time too briefly to be reported. From its end, all other hosts seem slow.
  func liveWithSickLink() async throws {
    // With more, an idle host is not greeted often enough.
    guard administrator.members.count == 3 else { return }
    let members = driver.draw { $0.shuffled(administrator.members) }
    driver.note("sick links", "\(members[0].name) gets a slow link")
    for healthySeconds in [60.0, 20] {
      await pause(healthySeconds)
      network.slowDown(members[0].index)
      await pause(9)
      network.slowDown(nil)
    }
    await pause(2)
    for member in members {
      let isNamed = await isNamedSlow(member.index) == true
      if isNamed == (member === members[0]) { continue }
      throw Violation(isNamed ? "a healthy host is blamed for a slow link" : "a link that is slow again is not named")
    }
  }

  /// Each disk has a backlog of its own, so all keys go to one of them.
  private func storingMember(of host: SimulatedHost) async throws -> String {
    let disks = try required(await client.status(of: host.index)).disks
    return MemberName.of(host.name, disk: disks.last(where: \.state.serves)?.number ?? 0)
  }

  private func setPartRetention(_ retention: Duration) {
    if setting.has(.parts) { for host in hosts { host.take { $0.cluster.partRetention = retention } } }
  }

  private func reports(_ code: Problem.Code, _ host: SimulatedHost) async -> Bool {
    await client.status(of: host.index)?.problems.contains { $0.code == code } ?? false
  }

  private func catchUp(_ keys: [String], _ value: [UInt8], at host: SimulatedHost) async throws {
    try await eventually(pauseSeconds: 10) {
      let contents = try agreedContents(memberFiles())
      for key in keys {
        let stored = try required(contents[Key(key.utf8)])
        let bytes = try stored.parts?.flatMap { try required(contents[$0.name.key]).bytes } ?? stored.bytes
        guard bytes == value else { throw Violation.certified(key) }
      }
      for member in administrator.members {
        guard await isNamedSlow(member.index) == false else {
          throw Unsettled("\(member.name) still reports a slow host")
        }
      }
    }
    for key in keys { try await insist("DELETE", key, at: host, on: [204, 404]) }
    setPartRetention(Setting.partRetention)
    try await readAtRest()
  }
}
