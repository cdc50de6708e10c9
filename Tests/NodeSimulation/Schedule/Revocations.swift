import KVCore
import KVLinux
import SimulationSupport
import Synchronization

/// What must hold for access keys that are kept in the cluster.
extension NodeWorld {
  private static let acceptedStatuses: Set<Int?> = [200, 404]
  private static let allReached = "{\"unreached\":[]}"
  private static let readOnly = Grants([Grant([.read])])

  /// Makes and revokes keys amid the faults, while another client tries the revoked ones.
  func changeKeys(until endSeconds: Double) async throws {
    guard setting.has(.accessKeys) else { return }
    let revoked = Names()
    try await withThrowingDiscardingTaskGroup { group in
      group.addTask { try await self.tryRevoked(revoked, until: endSeconds) }
      for number in 0... {
        guard driver.seconds < endSeconds, !Task.isCancelled else { break }
        let name = "key\(number)"
        // A creation that was not answered may still take effect, also a second time.
        let isCreated = await create(name, at: drawMember()).status == 200
        // A host that loses its copy may vouch for another that has missed the change.
        let needsAllHosts = setting.has(.restore) || setting.has(.emptyDisk)
        if await revoke(name, at: drawMember(), onAllHosts: needsAllHosts), isCreated {
          revoked.all.withLock { $0.append(name) }
        }
        await pause(driver.draw { $0.ticks(0...1) })
      }
    }
  }

  private final class Names: Sendable { let all = Mutex<[String]>([]) }

  /// A host that has left the list is told of no change, and may lag by a lease.
  private func tryRevoked(_ revoked: Names, until endSeconds: Double) async throws {
    var steady = administrator.members
    while driver.seconds < endSeconds, !Task.isCancelled {
      await pause(driver.draw { $0.ticks(0...0.1) })
      steady = steady.filter { host in administrator.members.contains { $0 === host } }
      guard let name = revoked.all.withLock({ $0.last }), !steady.isEmpty else { continue }
      try await checkRefused(name, at: driver.draw { [steady] in $0.pick(steady) })
    }
  }

  /// A host misses a revocation, and is reached again just before or amid a request. Then it starts alone after a blackout.
  func liveWithMissedRevocations() async throws {
    let members = driver.draw { $0.shuffled(administrator.members) }
    guard members.count >= 3 else { return }
    let (absent, asked) = (members[0], members[1])
    for (number, returnSeconds) in [0, driver.draw { $0.ticks(0...3) }].enumerated() {
      let name = "missed\(number)"
      try await createOnAll(name, at: asked)
      network.isolate(absent.index, true)
      try await eventually(pauseSeconds: 0) {
        guard await revoke(name, at: asked) else { throw Unsettled("a key cannot be revoked while a host is cut off") }
      }
      async let request: Void = checkRefused(name, at: absent)
      await pause(returnSeconds)
      network.isolate(absent.index, false)
      try await request
    }
    try await createOnAll("kept", at: asked)
    for host in installed { host.losePower() }
    try await absent.start()
    guard await status(with: "kept", at: absent) != 401 else {
      throw Violation("a host that starts alone has lost a key")
    }
    let image = absent.dataDisk.image
    guard try image.inodes[required(image.inode(at: ["settings"]))].bytes.contains("key kept".utf8) else {
      throw Violation("a host has a key, and no record of its creation")
    }
    try await startAll()
    try await readAtRest()
  }

  func createOnAll(_ name: String, _ grants: Grants = readOnly, at host: SimulatedHost) async throws {
    try await eventually {
      guard await create(name, grants, at: host).text == Self.allReached else {
        throw Unsettled("a key does not reach all hosts")
      }
    }
    for member in administrator.members where await status(with: name, at: member) == 401 {
      throw Violation("\(member.name) does not know a key that all hosts have confirmed")
    }
  }

  private func drawMember() -> SimulatedHost { driver.draw { $0.pick(administrator.members) } }

  private func create(_ name: String, _ grants: Grants = readOnly, at host: SimulatedHost) async -> Reply {
    await client.asRoot.send("PUT", "?tokens", [], Array(Credentials.token(name, grants).line.utf8), to: host.index)
  }

  /// Whether the key is known to be gone. An earlier attempt may have removed it.
  private func revoke(_ name: String, at host: SimulatedHost, onAllHosts: Bool = false) async -> Bool {
    let reply = await client.send("DELETE", "?tokens&name=\(name)", to: host.index)
    guard Self.acceptedStatuses.contains(reply.status), !onAllHosts || reply.text == Self.allReached else {
      return false
    }
    driver.note("keys revoked", "\(name) is revoked")
    return true
  }

  private func status(with name: String, at host: SimulatedHost) async -> Int? {
    await client.using(name).send("GET", "absent", to: host.index).status
  }

  private func checkRefused(_ name: String, at host: SimulatedHost) async throws {
    guard Self.acceptedStatuses.contains(await status(with: name, at: host)) else { return }
    throw Violation("\(host.name) has served a revoked key")
  }
}
