import KVCluster
import KVCore
import KVHTTP
import KVLinux
import KVReplica
import KVServer
import SimulationSupport

extension Story {
  /// Whole disks die, fill up or turn read-only.
  static let ofFailingDisks = [
    Story("dead-beside-full", with: [.readme]) { try await $0.replaceBesideFullDisks(fillLate: false) },
    Story("full-amid-refill", with: [.readme]) { try await $0.replaceBesideFullDisks(fillLate: true) },
    // With TLS, a handshake with the paused host would outlast the pause.
    Story("dead-and-paused", with: [.disks]) { try await $0.readBesideDeadDiskAndPause() },
    Story("read-only-drain", with: [.oneCopy, .disks]) { try await $0.drainReadOnlyDisk() },
    // Its ballots last until its horizon, ten minutes ahead.
    Story("read-only-system", with: [.readme]) { try await $0.refillBesideReadOnlySystem(afterSeconds: 610) },
    Story("full-and-down") { try await $0.deleteVersionBesideFullAndDeadOwner() },
    Story("two-hosts", with: [.disks], memberCount: 2) { try await $0.writeOverSlowLink() },
    Story("two-hosts-moving", with: [.disks], memberCount: 2) { try await $0.writeOverSlowLinkAmidMoves() },
    Story("two-hosts-late-layout", with: [.disks], memberCount: 2) { try await $0.writeBeforeLayoutArrives() },
    Story("two-hosts-outbid", with: [.disks], memberCount: 2) { try await $0.writeWhileCoordinatorIsOutbid() },
    Story("two-hosts-refusing", with: [.disks], memberCount: 2) { try await $0.writeBesideRefusingHost() },
    Story("repair-unanswered") { try await $0.repairAtSilentOwner() },
    Story("standstill") { try await $0.reportStandstill() },
    Story("standstill-of-move", with: [.oneCopy]) {
      try await $0.reportStalledMove()
    },
    Story("standstill-of-decision", with: [.oneCopy]) {
      try await $0.reportStalledDecision()
    },
  ]
}

extension NodeWorld {
  /// Two disks die, and are given up. Their siblings have no room, from the start or once the move to them has begun.
  fileprivate func replaceBesideFullDisks(fillLate: Bool) async throws {
    try await storeAtRest()
    let dead = try storyCopies().prefix(2)
    try await killDisks(with: dead)
    let (names, siblings) = (await failingProblems().compactMap(\.subject), hosts.prefix(2).flatMap(\.bay.disks))
    for disk in siblings { disk.defects.isAtReserve = !fillLate }
    await pause(20)
    for disk in siblings { disk.defects.isAtReserve = true }
    try reach("both are given up", if: await hosts[0].refusal(of: .layout(.force, lost: names)) == nil)
    await pause(20)
    let hasBegun = await client.asRoot.status(of: 0)?.progress?.contains("moving the values") == true
    if fillLate {
      try reach("the move is stuck", if: hasBegun)
    } else if hasBegun {
      throw Violation("a move begins that cannot fit")
    }
    try await replaceDeadDisks()
    guard try storyCopies().count(where: { $0.content != nil }) == 3 else {
      throw Violation("the replacements are not filled")
    }
    for disk in siblings { disk.defects.isAtReserve = false }
    try await readAtRest()
  }

  /// The dead disk is at each place among the owners of some key.
  fileprivate func readBesideDeadDiskAndPause() async throws {
    let keys = (0..<16).map { "paused\($0)" }
    for key in keys { try await ask("PUT", key, Values.bytes(of: 2)) }
    // The host learns that they are too large for a batch, which would take up the pause.
    for key in keys { try await ask("GET", key) }
    await pause(5)
    try await killDisks(with: hosts[2].storedFiles().prefix(1))
    async let stall: Void = hosts[1].stall(for: 2.5)
    await pause(0.01)
    let statuses = await keys.concurrentMap(on: .current) { [self] in await client.asRoot.send("GET", $0, to: 0).status
    }
    await stall
    guard statuses.allSatisfy({ $0 == 200 }) else { throw Violation("a pause beside a dead disk fails reads") }
  }

  /// It also has a bad sector, rot, and a file without attributes.
  fileprivate func drainReadOnlyDisk() async throws {
    try await storeAtRest()
    let (host, disk) = try place(of: storyCopies()[0])
    let keys = (0..<36).map { "bad\($0)" }
    for key in keys { try await ask("PUT", key, Values.bytes(of: 4)) }
    let spoiled = try host.storedFiles().filter { disk.holds($0) && keys.contains("\($0.key)") }
    try reach("the disk has further values", if: spoiled.count > 2)
    try spoil(spoiled[0], wholly: false)
    try flipBit(in: spoiled[1].path)
    try File(path: spoiled[2].path).removeAttribute(ValueAttribute.name)
    disk.defects.isReadOnly = true
    for _ in 0..<2 {
      host.kill()
      try await host.start()
      try await ask("GET", Keys.name(Self.storyKey))
      try await ask("GET", "?list")
    }
    try await awaitChange(at: host) {
      try reach("its removal is ordered", if: await host.order(.remove(disk: disk.path)))
    }
    try await followStatus()
    _ = host.bay.pull(disk)
    for file in spoiled.prefix(2) { try await ask("GET", "\(file.key)", on: [500]) }
    try await ask("GET", "\(spoiled[2].key)")
    for key in keys { try await ask("DELETE", key) }
    try await readAtRest()
  }

  /// The full owner lacks inodes, and has missed both versions.
  fileprivate func deleteVersionBesideFullAndDeadOwner() async throws {
    try await ask("PUT", "\(Self.keepRule)&keep=7d")
    hosts[2].dataDisk.defects.lacksInodes = true
    let version = try required(await ask("PUT", "docs/a", Values.bytes(of: 2)).fields["Kvnode-Version"])
    try await ask("PUT", "docs/a", Values.bytes(of: 4))
    guard try copyCount(of: "docs/a", Values.bytes(of: 4)) == 2 else {
      throw Violation("a value takes reserved inodes")
    }
    hosts[1].kill()
    try await ask("DELETE", "docs/a")
    try await ask("DELETE", "docs/a?version=\(version)")
    hosts[2].dataDisk.defects.lacksInodes = false
    try await startAll()
    try await eventually {
      guard try hosts.flatMap({ try $0.storedFiles() }).count(where: { $0.content?.bytes == Values.bytes(of: 4) }) == 3
      else {
        throw Unsettled("the kept version does not get its copies")
      }
    }
  }

  /// Also after a kill, when the other host refuses the first ballots.
  fileprivate func writeOverSlowLink() async throws {
    network.slowDown(1)
    for number in 0..<16 {
      if number == 8 {
        hosts[1].kill()
        try await reach("the status names the risk") { await reportsProblem(.copiesInOnePlace) }
        try await startAll()
        await pause(15)
      }
      guard try await storesOnBothHosts(number) else { throw Violation("an acknowledged value lies on one host") }
    }
  }

  private func storesOnBothHosts(_ value: Int) async throws -> Bool {
    try await ask("PUT", "spread\(value)", Values.bytes(of: value))
    return try hosts.allSatisfy { try $0.storedFiles().contains { $0.content?.bytes == Values.bytes(of: value) } }
  }

  /// The other host learns of each layout late.
  fileprivate func writeOverSlowLinkAmidMoves() async throws {
    network.slowDown(1)
    try await addDisk(to: hosts[0])
    try await writeConcurrently(count: 120, perSecond: 15)
  }

  /// The other host hears only with its next greeting that groups have begun to move.
  fileprivate func writeBeforeLayoutArrives() async throws {
    network.slowDown(1)
    let trap = network.hold {
      guard case .learnLayout(let layout)? = try? PeerRequest($0) else { return false }
      return layout.groups.contains { $0.phase == .moving }
    }
    try await addDisk(to: hosts[0])
    try await reach("the layout is held back", pauseSeconds: 0.02) { trap.sender != nil }
    try await writeConcurrently(count: 24, perSecond: 100)
    trap.release()
  }

  /// Between its promise and its ACCEPT the floor of the coordinator's disk rises, so that only a round can bring it the value. The
  /// other host's two disks make the quorum.
  fileprivate func writeWhileCoordinatorIsOutbid() async throws {
    await calmNetwork()
    var outbidCount = 0
    for number in 0..<12 {
      let key = try Key("spread\(number)".utf8)
      let trap = network.hold { Self.prepare(of: key, in: $0) != nil }
      async let isSpread = storesOnBothHosts(number)
      await pause(0.1)
      network.disarm()
      if let held = trap.first, try await raiseFloor(of: key, atSenderOf: held) { outbidCount += 1 }
      trap.release()
      guard try await isSpread else { throw Violation("an acknowledged value lies on one host") }
    }
    try reach("a coordinator's disk is outbid", if: outbidCount > 0)
  }

  /// Has the disks of the host that sent a PREPARE accept a deletion above it, and forget that.
  private func raiseFloor(of key: Key, atSenderOf message: MessageTrap.Message) async throws -> Bool {
    let (asked, ballot) = try required(Self.prepare(of: key, in: message.body))
    let higher = Ballot(counter: ballot.counter + 1, member: ballot.member)
    let deletion = RegisterValue.deletion(BlobID(member: higher.member, counter: higher.counter), 0)
    let mark = String(decoding: message.head, as: UTF8.self).split(separator: "\r\n")
      .filter { $0.hasPrefix("Kvnode-") && !$0.hasPrefix("Kvnode-Disk") }.map(String.init)
    for request in [RegisterRequest.accept(higher, deletion), .purge(higher)] {
      let vote = KeyRequest(version: asked.version, epoch: asked.epoch, key: key, request: request, source: nil)
      let question = PeerRequest.disks([1, 2].map { BatchedDiskRequest(.register(vote), ofDisk: $0) })
      guard await client.send("POST", "?message", mark, question.bytes, to: message.sender).status == 200 else {
        return false
      }
    }
    return true
  }

  private static func prepare(of key: Key, in message: [UInt8]) -> (question: KeyRequest, ballot: Ballot)? {
    for question in (try? PeerRequest(message))?.registerQuestions ?? [] where question.key == key {
      if case .prepare(let ballot) = question.request { return (question, ballot) }
    }
    return nil
  }

  private func writeConcurrently(count: Int, perSecond: Double) async throws {
    let areSpread = await Array(0..<count).concurrentMap(on: .current) { [self] number in
      await pause(Double(number) / perSecond)
      return (try? await storesOnBothHosts(2 * number + 1)) == true
    }
    guard !areSpread.contains(false) else { throw Violation("an acknowledged value lies on one host") }
  }

  /// The other host answers and passes its self-checks, but stores nothing.
  fileprivate func writeBesideRefusingHost() async throws {
    for disk in hosts[1].bay.disks { disk.fail(count: .max) { $0.kind == .rename } }
    var number = 0
    try await reach("two disks of one host have a value") {
      number += 1
      return await client.send("PUT", "spread\(number)", to: 0).outcome == .done
    }
    guard await reportsProblem(.copiesInOnePlace) else { throw Violation("a value lies on one host unreported") }
  }

  /// An owner has missed a write, and the message about that times out. No comparison steps in.
  fileprivate func repairAtSilentOwner() async throws {
    try await storeAtRest()
    let trap = network.hold {
      switch try? PeerRequest($0) {
      case .register(let question)?: if case .learn = question.request { true } else { false }
      case .digests?, .sharedDigests?: true
      default: false
      }
    }
    hosts[2].dataDisk.fail(count: .max) { $0.kind == .rename }
    for number in 0..<6 { try await ask("PUT", "missed\(number)", Values.bytes(of: 1)) }
    await pause(0.1)
    hosts[2].dataDisk.fail(count: 0) { _ in false }
    await pause(90)
    let missingCount = try (0..<6).count { try copyCount(of: "missed\($0)", Values.bytes(of: 1)) < 3 }
    try reach("copies are still missing", if: missingCount > 0)
    guard await reportsProblem(.copiesMissing) else { throw Violation("a copy is missing, and no status says so") }
    trap.release()
    try await followStatus()
  }

  fileprivate func reportStalledMove() async throws {
    try await storeAtRest()[0].kill()
    try await reorder(stalling: "a move")
  }

  /// Two hosts pass their self-checks, and cannot record a layout.
  fileprivate func reportStalledDecision() async throws {
    for host in hosts.dropFirst() { host.dataDisk.fail(count: .max) { [.rename, .exchange].contains($0.kind) } }
    try await reorder(stalling: "a change")
  }

  private func reorder(stalling work: String) async throws {
    await administrator.reorder()
    await pause(340)
    guard await failingProblems().contains(where: { $0.code == .stalled && $0.reason.hasPrefix("\(work) waits") })
    else {
      throw Violation("\(work) stands still, and the status does not say so")
    }
    for host in hosts { host.dataDisk.fail(count: 0) { _ in false } }
    try await startAll()
    try await readAtRest()
  }

  /// A disk passes its self-check, and takes no value.
  fileprivate func reportStandstill() async throws {
    hosts[2].dataDisk.fail(count: .max) { $0.kind == .rename }
    try await ask("PUT", "stuck", Values.bytes(of: 1))
    await pause(200)
    try reach("nothing else reports it", if: await failingProblems().isEmpty)
    await pause(140)
    guard await reportsProblem(.stalled) else {
      throw Violation("a repair stands still, and the status has no problem")
    }
    hosts[2].dataDisk.fail(count: 0) { _ in false }
    try await followStatus()
  }
}
