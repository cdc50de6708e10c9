import KVCluster
import KVCore
import KVHTTP
import KVLinux
import SimulationSupport

extension Story {
  /// The vote on a write meets full owners, or a change of the layout.
  static let ofVotes = [
    Story("full-owners-refuse") { try await $0.withAndWithoutVersions($0.writeToFullOwners) },
    Story("full-after-promise") { try await $0.withAndWithoutVersions($0.writeWhileOwnersFill) },
    Story("full-after-storing") { try await $0.writeBytesThatFullOwnersHave() },
    Story("write-across-move", memberCount: 4) { try await $0.writeAcrossMove(below: "plain") },
    Story("version-across-move", memberCount: 4) { try await $0.writeAcrossMove(below: "docs/") },
    Story("purge-before-move", memberCount: 6) { try await $0.writeAcrossPurgeAndMove() },
    Story("doubt-beside-abstention") { try await $0.withAndWithoutVersions($0.writeBesideAbstainingOwner) },
    Story("lone-writers-amid-rebuild", with: [.disks]) { try await $0.writeDuringRebuild() },
  ]
}

extension NodeWorld {
  private func expect(_ reply: Reply, _ status: Int, outcome: String, naming causes: String) throws {
    guard reply.status == status, reply.fields["Kvnode-Outcome"] == outcome, reply.text.contains("(\(causes)") else {
      throw Violation("a write to full owners gets \(reply.status ?? 0) instead of \(status): \(reply.text)")
    }
  }

  /// Stores a value and waits until all three owners have it.
  private func storeOnAllOwners(_ key: String, _ value: [UInt8]) async throws {
    try await ask("PUT", key, value)
    try await reach("the value has its copies") { try copyCount(of: key, value) == 3 }
  }

  /// Two owners are full. The third runs the vote itself, or delegates it to a full one.
  fileprivate func writeToFullOwners(_ key: String) async throws {
    let (old, new) = (Values.bytes(of: 1), Values.bytes(of: 3))
    for (asked, full) in [(hosts[0], [hosts[1], hosts[2]]), (hosts[2], [hosts[0], hosts[1]])] {
      await calmNetwork()
      try await storeOnAllOwners(key, old)
      for host in full { host.setFull(true) }
      let refused = await client.send("PUT", key, [], new, to: asked.index)
      try expect(refused, 507, outcome: "none", naming: "no space on \(full[0].name), \(full[1].name))")
      let streamed = await client.send("PUT", key, [], Values.bytes(of: 2), to: asked.index)
      try expect(streamed, 507, outcome: "none", naming: "\(full[0].name), \(full[1].name))")
      full[1].kill()
      let failed = await client.send("PUT", key, [], new, to: asked.index)
      try expect(failed, 503, outcome: "none", naming: "no space on \(full[0].name)")
      guard try copyCount(of: key, new) == 0, try await ask("GET", key, at: asked.index).body == old else {
        throw Violation("a write to full owners has taken effect")
      }
      try await ask("DELETE", key, at: asked.index)
      for host in full { host.setFull(false) }
      try await startAll()
    }
  }

  /// Two disks fill after the promises, so only the coordinator accepts the write.
  fileprivate func writeWhileOwnersFill(_ key: String) async throws {
    await calmNetwork()
    let (value, full) = (Values.bytes(of: 1), [hosts[1], hosts[2]])
    let reply = await put(key, [], value, at: hosts[0], filling: full)
    try reach("one owner has accepted the write", if: try copyCount(of: key, value) == 1)
    try expect(reply, 503, outcome: "unknown", naming: "no space on node2, node3)")
    for host in full { host.setFull(false) }
    try await ask("DELETE", key, on: [204, 404])
  }

  /// A full owner needs no space for a value that it has staged, or that an earlier attempt of the client has stored.
  fileprivate func writeBytesThatFullOwnersHave() async throws {
    await calmNetwork()
    let (name, full) = (try await keyOfFirstTwoHosts(), [hosts[1], hosts[2]])
    let (key, small, large) = (try Key(name.utf8), Values.bytes(of: 1), Values.bytes(of: 2))
    let store = { await self.client.send("PUT", name, ["Idempotency-Key: once"], small, to: 0) }
    try reach("the value is stored", if: await store().outcome == .done)
    try await reach("the value has its copies") { try copyCount(of: name, small) == 3 }
    for host in full { host.dataDisk.defects.isAtReserve = true }
    guard await store().outcome == .done else { throw Violation("full owners refuse bytes that they have") }
    for host in full { host.dataDisk.defects.isAtReserve = false }
    let trap = network.hold { (try? PeerRequest($0))?.registerQuestions.contains { $0.key == key } == true }
    async let written = client.send("PUT", name, [], large, to: 0)
    try await reach("the bytes are staged", pauseSeconds: 0.05) { trap.sender == 0 }
    for host in full { host.dataDisk.defects.isAtReserve = true }
    trap.release()
    guard await written.outcome == .done else { throw Violation("full owners refuse bytes that they have") }
    for host in full { host.dataDisk.defects.isAtReserve = false }
  }

  /// No owner accepts the write, but its coordinator cannot know that, and the key moves before the next attempt.
  fileprivate func writeAcrossMove(below prefix: String) async throws {
    try await ask("PUT", "\(Self.keepRule)&keep=7d")
    let (key, value) = (try await keyOfFirstTwoHosts(below: prefix), Values.bytes(of: 3))
    if driver.draw({ $0.chance(0.5) }) { try await storeOnAllOwners(key, Values.bytes(of: 1)) }
    await calmNetwork()
    let (trap, path) = (try holdAccepts(of: key), DiskImage.path(of: try Key(key.utf8)))
    let before = hosts[0].dataDisk.image.inode(at: path)
    hosts[0].dataDisk.fail(count: 1) { $0.changesAttribute && $0.inode != before }
    async let written = client.send("PUT", key, [], value, to: 0)
    try await reach("the write is proposed", pauseSeconds: 0.05) { trap.sender == 0 }
    await pause(0.2)
    try await awaitChange(at: hosts[0]) { await administrator.remove(hosts[2]) }
    try reach("no owner has accepted it", if: try copyCount(of: key, value) == 0)
    trap.lose()
    try await check(written, stored: value, under: key)
  }

  /// The write is chosen, but its coordinator does not learn that. Before the next attempt, the key is deleted, its
  /// tombstone is purged, and it moves to owners whose floors show none of this.
  fileprivate func writeAcrossPurgeAndMove() async throws {
    await calmNetwork()
    let (key, value) = (try await keyOfFirstTwoHosts(), Values.bytes(of: 1))
    let path = DiskImage.path(of: try Key(key.utf8))
    let trap = network.hold { if case .register(.done, _)? = try? PeerResponse($0) { true } else { false } }
    async let written = client.send("PUT", key, [], value, to: 0)
    try await reach("the votes are late", pauseSeconds: 0.05) { trap.sender != nil }
    await pause(0.2)
    network.disarm()
    // The deletion would otherwise wait for the write's turn at its coordinator.
    network.isolate(0, true)
    try await ask("DELETE", key, at: 1)
    network.isolate(0, false)
    try await reach("the tombstone is purged") { hosts.allSatisfy { $0.dataDisk.image.inode(at: path) == nil } }
    try await awaitChange(at: hosts[0]) { await administrator.list(hosts[3...] + hosts[..<3]) }
    trap.lose()
    try reach("the coordinator has answered", if: await written.status != nil)
    guard try await ask("GET", key, on: [200, 404]).status == 404 else { throw Violation("\(key) is written twice") }
  }

  /// Only the coordinator accepts the write. For a second, the only other owner that is up abstains, because it has just
  /// started and has not exchanged a heartbeat yet.
  fileprivate func writeBesideAbstainingOwner(_ key: String) async throws {
    await calmNetwork()
    let (value, accepts) = (Values.bytes(of: 1), try holdAccepts(of: key))
    async let written = client.send("PUT", key, [], value, to: 0)
    try await reach("the write is proposed", pauseSeconds: 0.05) { accepts.sender == 0 }
    await pause(0.2)
    let heartbeats = network.hold { message in
      if case .heartbeat? = try? PeerResponse(message) { return true }
      return if case .heartbeat? = try? PeerRequest(message) { true } else { false }
    }
    hosts[1].kill()
    try await hosts[1].start()
    hosts[2].kill()
    accepts.lose()
    await pause(1)
    try reach("only the coordinator has the write", if: try copyCount(of: key, value) == 1)
    heartbeats.release()
    let reply = await written
    try await startAll()
    try await check(reply, stored: value, under: key)
  }

  /// Each key has one writer, so no write may fail while a dead disk is replaced and filled.
  fileprivate func writeDuringRebuild() async throws {
    let keys = try await storeKeys(count: 8, value: 1)
    try await killDisks(with: hosts[2].storedFiles().prefix(1))
    await calmNetwork()
    let (version, end) = (try required(await client.status(of: 0)).layout, driver.seconds + 4)
    async let failures = keys.concurrentMap(on: .current) { [self] key -> String? in
      while driver.seconds < end {
        let reply = await client.send("PUT", key, [], Values.bytes(of: 1), to: driver.draw { $0.below(3) })
        guard reply.outcome == .done, await pause(0.01) else { return reply.text }
      }
      return nil
    }
    try await replaceDeadDisks()
    if let failure = await failures.compactMap(\.self).first { throw Violation("a lone writer fails: \(failure)") }
    try reach("groups have moved meanwhile", if: try required(await client.status(of: 0)).layout > version + 2)
    try await checkAndDelete(keys, value: 1)
  }
}
