import KVCluster
import KVCore
import KVLinux
import KVStore
import SimulationSupport

extension Story {
  /// Nothing is destroyed because the rules are missing.
  static let ofLostSettings = [
    Story("new-system-disks", with: [.readme]) { try await $0.writeWithNewSystemDisks() },
    Story("unreadable-rules", with: [.readme]) { try await $0.writeWithoutRecord() },
    Story("outdated-rules") { try await $0.writeWithOutdatedRules() },
    Story("lost-rules", with: [.readme]) { try await $0.changeRuleAfterLoss() },
  ]
}

extension NodeWorld {
  static let keepRule = "?rules&prefix=docs/"
  /// Longer than any sweep in a story needs for what is due.
  static let sweepSeconds = 30.0

  /// All hosts lose their copies of the rules, whose record is on the other disks. Clients write from the first moment on.
  fileprivate func writeWithNewSystemDisks() async throws {
    let keys = try await storeBeforeRule()
    for host in hosts { host.replaceDisk(by: DiskImage()) }
    try reach("only the record has the rules", if: hosts.flatMap(\.bay.disks).count { $0.hasRecord } >= 2)
    try await withThrowingDiscardingTaskGroup { group in
      for host in hosts { group.addTask { try await host.start() } }
      for (number, key) in keys.enumerated() {
        group.addTask {
          try await self.ask(number < 3 ? "PUT" : "DELETE", key, at: number % 3, on: [200, 201, 204, 404])
        }
      }
    }
    try await checkKept(keys)
  }

  /// All hosts lose their copies of the rules, and the disks with the record are away for a while.
  fileprivate func writeWithoutRecord() async throws {
    let keys = try await storeBeforeRule()
    let images = try hosts.map { host in
      host.kill()
      host.dataDisk.remove(["settings"])
      return host.bay.pull(try required(host.bay.disks.first(where: \.hasRecord)))
    }
    try await startAll()
    try await reach("a kept value has a quorum") {
      for key in keys where await client.asRoot.send("GET", key, to: 0).status == 200 { return true }
      return false
    }
    _ = await keys.concurrentMap(on: .current) { [client] in await client.asRoot.send("DELETE", $0, to: 0) }
    let isReported = await reportsProblem(.rulesUnknown)
    for (host, image) in zip(hosts, images) { try host.bay.insert(image).mount() }
    for key in keys { try await ask("DELETE", key, on: [204, 404]) }
    try await checkKept(keys)
    guard isReported else { throw Violation("no status has reported that the rules are unknown") }
  }

  /// Each host in turn starts with its copy from before the rule, and gets no later one before a write.
  fileprivate func writeWithOutdatedRules() async throws {
    try await ask("PUT", "?rules&prefix=other/&expire=7d")
    try await ask("DELETE", "?rules&prefix=other/")
    let outdated = try hosts[0].dataDisk.image.inodes[required(hosts[0].dataDisk.image.inode(at: ["settings"]))].bytes
    try await ask("PUT", "\(Self.keepRule)&keep=7d")
    try await ask("PUT", "docs/a", Values.bytes(of: 1))
    for host in hosts {
      host.kill()
      var image = host.dataDisk.image
      let file = try required(image.inode(at: ["settings"]))
      image.apply(.resize(file, byteCount: 0))
      image.apply(.write(file, offset: 0, outdated[...]))
      host.dataDisk.replace(by: image)
      let trap = network.hold { if case .settings? = try? PeerResponse($0) { true } else { false } }
      try await host.start()
      try await reach("the later rules are held back") { trap.sender != nil }
      let reply = await client.send("PUT", "docs/a", to: host.index)
      if reply.outcome == .done, reply.fields[VersionRecord.numberField] == nil {
        throw Violation("a host with outdated rules has made no version")
      }
      network.disarm()
      trap.release()
      try await ask("PUT", "\(Self.keepRule)&keep=7d")
    }
    try await ask("DELETE", "docs/a")
    try await checkKept(["docs/a"])
  }

  /// Nothing on a value from before its rule says that it is kept.
  private func storeBeforeRule() async throws -> [String] {
    let keys = (0..<10).map { "docs/\($0)" }
    for key in keys { try await ask("PUT", key, Values.bytes(of: 1)) }
    try await ask("PUT", "\(Self.keepRule)&keep=7d")
    return keys
  }

  private func checkKept(_ keys: [String]) async throws {
    let kept = try await oldVersions().filter { $0.entityTag == Values.tag(of: 1) }
    guard kept.map(\.key) == keys else { throw Violation("a host without the rules has destroyed a kept value") }
  }

  /// The rules are gone with their record, as in a cluster that is made of copied values. Then another rule is set.
  fileprivate func changeRuleAfterLoss() async throws {
    try await ask("PUT", "\(Self.keepRule)&keep=7d")
    for value in [1, 3, 5] { try await ask("PUT", "docs/plan", Values.bytes(of: value)) }
    let kept = try await oldVersions()
    for host in hosts {
      host.kill()
      host.dataDisk.remove(["settings"])
      for disk in host.bay.disks { disk.remove(disk.recordPath) }
    }
    try await startAll()
    try await ask("PUT", "?rules&prefix=other/&expire=7d")
    try await reach("versions have no rule", if: !ask("GET", "?rules").text.contains("docs/") && !kept.isEmpty)
    await pause(Self.sweepSeconds)
    guard try await oldVersions().map(\.id) == kept.map(\.id) else {
      throw Violation("old versions have gone although their rule was never removed")
    }
    guard await reportsProblem(.versionsWithoutRule) else {
      throw Violation("no status reports versions without a rule")
    }
    try await ask("PUT", "\(Self.keepRule)&keep=7d")
    try await ask("DELETE", Self.keepRule)
    guard try await comesTrue(withinSeconds: Self.sweepSeconds, { try await oldVersions().isEmpty }) else {
      throw Violation("old versions outlast the removal of their rule")
    }
  }

  /// Repeats a request of root's until it has one of these statuses.
  @discardableResult
  func ask(
    _ method: String, _ target: String, _ body: [UInt8] = [], at host: Int = 0,
    on statuses: Set<Int?> = [200, 201, 204]
  ) async throws -> Reply {
    var reply = Reply()
    let isAnswered = await comesTrue(withinSeconds: 60, pauseSeconds: 0.1) {
      reply = await client.asRoot.send(method, target, [], body, to: host)
      return statuses.contains(reply.status)
    }
    guard isAnswered else { throw Violation("\(method) \(target) keeps failing with \(reply.status ?? 0)") }
    return reply
  }

  func reportsProblem(_ code: Problem.Code) async -> Bool {
    for host in hosts where await client.status(of: host.index)?.problems.contains(where: { $0.code == code }) == true {
      return true
    }
    return false
  }

  /// Those below the rule's prefix.
  func oldVersions() async throws -> [ShownVersion] {
    try await eventually(pauseSeconds: 1) {
      guard let all = try await client.asRoot.versions(of: "docs/", at: 0) else {
        throw Unsettled("the versions cannot be listed")
      }
      return all.filter { !$0.isCurrent }
    }
  }
}

extension SimulatedDisk {
  /// Where a disk of `Disks=` has the record of access keys and rules.
  fileprivate var recordPath: [String] {
    DiskFiles.storePath(on: path).split(separator: "/").dropFirst().map(String.init)
      + DiskImage.path(of: SettingsVersion.key)
  }

  fileprivate var hasRecord: Bool { image.inode(at: recordPath) != nil }
}
