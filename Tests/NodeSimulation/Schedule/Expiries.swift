import KVCore
import SimulationSupport

/// What must hold for values that expire, while the clock of one host jumps.
extension NodeWorld {
  private static let spanSeconds = 4.0
  /// The other clocks differ by up to a second.
  private static let certainSeconds = spanSeconds - 1
  private static let expiringKeys = (0..<12).map { "tmp/\($0)" }

  /// Clients store the same bytes again around the moment of their expiry. Slow disks make that moment long.
  func liveWithExpiry() async throws {
    try await insist("PUT", "?rules&prefix=tmp/&expire=\(Int(Self.spanSeconds))", at: administrator.members[0])
    let end = driver.seconds + 25
    for host in installed { host.slowSeconds = 0.1 }
    try await withThrowingDiscardingTaskGroup { group in
      group.addTask { try await self.upsetClock(until: end) }
      for key in Self.expiringKeys { group.addTask { try await self.keepStoring(key, until: end) } }
    }
    for host in installed { host.slowSeconds = 0 }
    try await awaitExpiry()
    try await insist("DELETE", "?rules&prefix=tmp/", at: administrator.members[0], on: [200, 404])
    try await readAtRest()
  }

  private func keepStoring(_ key: String, until endSeconds: Double) async throws {
    while driver.seconds < endSeconds, !Task.isCancelled {
      let (begun, host) = (driver.seconds, driver.draw { $0.pick(administrator.members) })
      let isStored = await client.send("PUT", key, [], Values.bytes(of: 1), to: host.index).outcome == .done
      await pause(max(begun + Self.certainSeconds - 0.7 - driver.seconds, 0))
      let status = await client.send("GET", key, to: host.index).status
      if isStored, status == 404, driver.seconds < begun + Self.certainSeconds {
        throw Violation("a value has expired early")
      }
      await pause(max(begun + Self.spanSeconds + driver.draw { $0.ticks(1...3) } - driver.seconds, 0))
    }
  }

  /// A host on its own has no other clock to compare with.
  func upsetClock(until endSeconds: Double) async throws {
    guard administrator.members.count > 1 else { return }
    let host = driver.draw { $0.pick(administrator.members) }
    while driver.seconds < endSeconds, !Task.isCancelled {
      host.clockErrorSeconds = driver.draw { $0.pick([-86_400, -10, 0, 10, 86_400]) }
      driver.note("clock jumps", "the clock of \(host.name) is wrong by \(host.clockErrorSeconds) s")
      if driver.draw({ $0.chance(0.3) }) {
        host.kill()
        try await host.start()
      }
      await pause(driver.draw { $0.ticks(1...6) })
    }
    host.clockErrorSeconds = 0
  }

  /// With right clocks all values go within a minute, also those whose first owner is down.
  private func awaitExpiry() async throws {
    let members = driver.draw { $0.shuffled(administrator.members) }
    await pause(3)
    for key in Self.expiringKeys { try await insist("PUT", key, Values.bytes(of: 1), at: members[0]) }
    if administrator.copies == 3, members.count >= 3 { members[1].kill() }
    let deadline = driver.seconds + Self.spanSeconds + 60
    for key in Self.expiringKeys {
      while await client.send("GET", key, to: members[0].index).status != 404 {
        guard driver.seconds < deadline else { throw Violation("a value does not expire") }
        await pause(2)
      }
      driver.note("values expired", "\(key) has expired")
    }
    try await startAll()
  }
}
