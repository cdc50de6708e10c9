import KVCore
import KVHTTP
import KVLinux
import SimulationSupport

/// What must hold for old versions that expire and for locks that end, while the clock of one host jumps.
extension NodeWorld {
  private static let keepSeconds = 6.0
  private static let briefPrefix = "brief/"
  private static let datedPrefix = "\(VersionedKey.bucket)/dated/"

  func liveWithExpiringVersions() async throws {
    let (rule, host) = ("?rules&prefix=\(Self.briefPrefix)", administrator.members[0])
    try await insist("PUT", "\(rule)&keep=\(Int(Self.keepSeconds))", at: host)
    let keys = (0..<4).map { "\(Self.briefPrefix)\($0)" }
    let (end, date) = (driver.seconds + 20, HTTPDate(secondsSince1970: HTTPDate.now.secondsSince1970 + 18))
    // Several, so that the host with the wrong clock decides about one.
    var locked: [String] = []
    for key in (0..<4).map({ "\(Self.datedPrefix)\($0)" }) {
      let id = try required(await insist("PUT", key, at: host).fields[VersionRecord.numberField])
      try await insistOnS3("\(key)?retention&versionId=\(id)", VersionWorkload.compliance(until: date.timestamp))
      locked.append("\(key)?version=\(id)")
    }
    try await withThrowingDiscardingTaskGroup { group in
      group.addTask { try await self.upsetClock(until: end) }
      for target in locked { group.addTask { try await self.keepRemoving(target, lockedUntil: date) } }
      for key in keys { group.addTask { try await self.keepReplacing(key, until: end) } }
    }
    try await replaceAfterStartWithSlowClock(keys)
    try await awaitExpiry(of: keys)
    // A write in doubt may have left a second version.
    for version in try await client.versions(of: Self.datedPrefix, at: host.index) ?? [] {
      try await insist("DELETE", "\(version.key)?version=\(version.id)", at: host, on: [204, 404])
    }
    try await insist("DELETE", rule, at: host, on: [200, 404])
    try await readAtRest()
  }

  private var anyMember: Int { driver.draw { $0.pick(administrator.members) }.index }

  private func keepRemoving(_ target: String, lockedUntil date: HTTPDate) async throws {
    while !Task.isCancelled {
      let status = await client.send("DELETE", target, to: anyMember).status
      let lateSeconds = HTTPDate.now.secondsSince1970 - date.secondsSince1970
      if status == 204 || status == 404 {
        // The other clocks differ by up to a second.
        guard lateSeconds >= -1 else { throw Violation("a version under compliance has gone early") }
        return driver.note("locks ended", "\(target) is removed")
      }
      guard lateSeconds < 60 else { throw Violation("a lock does not end") }
      await pause(1)
    }
  }

  private func keepReplacing(_ key: String, until endSeconds: Double) async throws {
    var previous: String?
    while driver.seconds < endSeconds, !Task.isCancelled {
      let begun = driver.seconds
      let reply = await client.send("PUT", key, [], Values.bytes(of: 1), to: anyMember)
      if let replaced = exchange(&previous, with: reply.fields[VersionRecord.numberField]) {
        try await checkKept(replaced, of: key, since: begun)
      }
      await pause(driver.draw { $0.ticks(0.1...2) })
    }
  }

  /// Reads an old version shortly before it may go. The other clocks differ by up to a second.
  private func checkKept(_ id: String, of key: String, since begun: Double) async throws {
    let certain = begun + Self.keepSeconds - 1
    await pause(max(certain - 0.7 - driver.seconds, 0))
    if await client.send("GET", "\(key)?version=\(id)", to: anyMember).status == 404, driver.seconds < certain {
      throw Violation("an old version has expired early")
    }
  }

  /// A host starts with its clock a day behind, and must decide about writes at once. The versions that they replace are old enough to
  /// go, if their time as old versions is taken to begin too early.
  private func replaceAfterStartWithSlowClock(_ keys: [String]) async throws {
    let members = driver.draw { $0.shuffled(administrator.members) }
    guard members.count > 1 else { return }
    let (slow, receiver, keys) = (members[0], members[1], keys.map { "\($0)a" })
    var ids: [String?] = []
    for key in keys { ids.append(try await insist("PUT", key, at: receiver).fields[VersionRecord.numberField]) }
    await pause(Self.keepSeconds + 3)
    slow.kill()
    slow.clockErrorSeconds = -86_400
    try await slow.start()
    let begun = driver.seconds
    try await withThrowingDiscardingTaskGroup { group in
      for case (let key, let id?) in zip(keys, ids) {
        group.addTask {
          _ = await self.client.send("DELETE", key, to: receiver.index)
          try await self.checkKept(id, of: key, since: begun)
        }
      }
    }
    slow.clockErrorSeconds = 0
    for key in keys { try await insist("DELETE", key, at: receiver, on: [204, 404]) }
  }

  /// All old versions and lone markers must go. A clock that was ahead has dated some for tomorrow, so these are removed by id.
  private func awaitExpiry(of keys: [String]) async throws {
    let host = administrator.members[0]
    await pause(3)
    for key in keys { try await insist("DELETE", key, at: host, on: [204, 404]) }
    let (deadline, soon) = (
      driver.seconds + Self.keepSeconds + 60, HTTPDate(secondsSince1970: HTTPDate.now.secondsSince1970 + 60).timestamp
    )
    while true {
      let left = try await client.versions(of: Self.briefPrefix, at: host.index)
      if left?.isEmpty == true { return driver.note("old versions expired", "all old versions have expired") }
      guard driver.seconds < deadline else { throw Violation("an old version does not expire") }
      for version in left ?? [] where (version.replacedTime ?? version.time) > soon {
        _ = await client.send("DELETE", "\(version.key)?version=\(version.id)", to: host.index)
      }
      await pause(2)
    }
  }
}
