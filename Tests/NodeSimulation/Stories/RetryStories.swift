import KVCluster
import KVCore
import KVLinux
import SimulationSupport
import Synchronization

extension Story {
  /// A write whose attempt has failed is proposed again if it was not chosen, and only then.
  static let ofRetries = [
    Story("write-outbid-by-read") { try await $0.writeWhileReadSettles() },
    Story("outbid-beside-slow-host") { try await $0.writeOutbidBesideStalledHost(isKnownSlow: true) },
    Story("outbid-beside-hung-host") { try await $0.writeOutbidBesideStalledHost(isKnownSlow: false) },
    Story("lost-accepts") { try await $0.withAndWithoutVersions($0.writeWithLostAccepts) },
    Story("lost-votes") { try await $0.withAndWithoutVersions($0.writeWithLostVotes) },
    Story("deletions-beside-writes", with: [.oneCopy]) { try await $0.deleteBesideWrites() },
  ]
}

extension NodeWorld {
  func withAndWithoutVersions(_ script: (_ key: String) async throws -> Void) async throws {
    try await ask("PUT", "\(Self.keepRule)&keep=7d")
    for prefix in ["plain", "docs/"] { try await script(keyOfFirstTwoHosts(below: prefix)) }
  }

  /// A read finds that two owners differ, and has them accept the old value again, above the write's ballot.
  fileprivate func writeWhileReadSettles() async throws {
    await calmNetwork()
    let (key, old, new) = (try await keyOfFirstTwoHosts(), Values.bytes(of: 1), Values.bytes(of: 3))
    network.isolate(2, true)
    try await ask("PUT", key, old)
    let trap = try holdAccepts(of: key)
    async let written = client.send("PUT", key, [], new, to: 0)
    try await reach("the write is proposed", pauseSeconds: 0.05) { trap.sender == 0 }
    network.isolate(0, true)
    network.isolate(2, false)
    try reach("the old value is read", if: try await ask("GET", key, at: 1).body == old)
    network.isolate(0, false)
    // The hosts must stop suspecting each other.
    await pause(10)
    trap.release()
    try await check(written, stored: new, under: key)
  }

  /// One owner has promised a higher ballot, and the other does not answer the ACCEPT.
  fileprivate func writeOutbidBesideStalledHost(isKnownSlow: Bool) async throws {
    await calmNetwork()
    let (key, value) = (try await keyOfFirstTwoHosts(), Values.bytes(of: 1))
    if isKnownSlow { try await slowDownLastHost() }
    let trap = try holdAccepts(of: key)
    async let written = client.send("PUT", key, [], value, to: 0)
    try await reach("the write is proposed", pauseSeconds: 0.05) { trap.sender == 0 }
    network.isolate(0, true)
    try await ask("DELETE", key, at: 1, on: [404])
    network.isolate(0, false)
    await pause(10)
    async let stall: Void = hosts[2].stall(for: 20)
    await pause(0.5)
    trap.release()
    // A host that is known to be slow is given up sooner.
    let end = driver.seconds + (isKnownSlow ? 0.7 : 3)
    let reply = await written
    guard driver.seconds < end else { throw Violation("an outbid write waits for a slow host") }
    await stall
    network.slowDown(nil)
    try await check(reply, stored: value, under: key)
  }

  /// The coordinator's disk fails once, and the ACCEPTs to the others are lost. The key is new at first, and then has a value.
  fileprivate func writeWithLostAccepts(_ key: String) async throws {
    for value in [Values.bytes(of: 1), Values.bytes(of: 3)] {
      await calmNetwork()
      let (trap, path) = (try holdAccepts(of: key), DiskImage.path(of: try Key(key.utf8)))
      let before = hosts.map { $0.dataDisk.image.inode(at: path) }
      // The version that is replaced gets an attribute too.
      hosts[0].dataDisk.fail(count: 1) { $0.changesAttribute && $0.inode != before[0] }
      async let written = client.send("PUT", key, [], value, to: 0)
      try await reach("the write is proposed", pauseSeconds: 0.05) { trap.sender == 0 }
      await pause(0.2)
      try reach("no owner has accepted it", if: hosts.map { $0.dataDisk.image.inode(at: path) } == before)
      trap.lose()
      try await check(written, stored: value, under: key)
    }
  }

  /// The write is chosen unbeknown to its coordinator. It is read and deleted, and the deletion purged, before the next attempt.
  fileprivate func writeWithLostVotes(_ key: String) async throws {
    await calmNetwork()
    let (value, path) = (Values.bytes(of: 1), DiskImage.path(of: try Key(key.utf8)))
    let trap = network.hold { if case .register(.done, _)? = try? PeerResponse($0) { true } else { false } }
    async let written = client.send("PUT", key, [], value, to: 0)
    try await reach("the votes are late", pauseSeconds: 0.05) { trap.sender != nil }
    await pause(0.2)
    network.disarm()
    // The deletion would otherwise wait for the write's turn at its coordinator.
    network.isolate(0, true)
    try reach("the write is read", if: try await ask("GET", key, at: 1).body == value)
    try await ask("DELETE", key, at: 1)
    network.isolate(0, false)
    await pause(20)
    let isPurged = hosts.allSatisfy { $0.dataDisk.image.inode(at: path) == nil }
    try reach("only a marker stays", if: isPurged != key.hasPrefix("docs/"))
    trap.lose()
    try reach("the coordinator has answered", if: [201, 503].contains(await written.status))
    guard try await ask("GET", key, on: [200, 404]).status == 404 else { throw Violation("\(key) is written twice") }
  }

  /// A sole owner forgets a deletion at once, also between the promise and the ACCEPT of a first version in the same group.
  fileprivate func deleteBesideWrites() async throws {
    await calmNetwork()
    try await ask("PUT", "\(Self.keepRule)&keep=7d")
    let keys = { (prefix: String) in
      try (0..<1000).map { "\(prefix)\($0)" }.filter { try Key($0.utf8).slot.group == 0 }.prefix(64)
    }
    let (versioned, plain) = (Array(try keys("docs/")), Array(try keys("plain")))
    for key in plain { try await ask("PUT", key, [1]) }
    let requests = zip(versioned, plain).flatMap { [("PUT", $0, [UInt8(1)]), ("DELETE", $1, [])] }
    let outcomes = await requests.concurrentMap(on: .current) { [client] method, key, body in
      await client.send(method, key, [], body, to: 0).outcome
    }
    guard outcomes.allSatisfy({ $0 == .done }) else { throw Violation("the only write of a key is left in doubt") }
    try reach("all are written", if: outcomes.count == 128)
  }

  /// Holds the ACCEPTs of the next ballot for a key.
  func holdAccepts(of name: String) throws -> MessageTrap {
    let key = try Key(name.utf8)
    let first = Mutex<Ballot?>(nil)
    return network.hold { message in
      guard let ballot = (try? PeerRequest(message))?.proposedBallot(for: key) else { return false }
      return first.withLock { first in
        first = first ?? ballot
        return first == ballot
      }
    }
  }

  func check(_ written: Reply, stored value: [UInt8], under key: String) async throws {
    guard written.outcome == .done, try await ask("GET", key, at: 2).body == value else {
      throw Violation("the only write of \(key) is left in doubt")
    }
  }
}
