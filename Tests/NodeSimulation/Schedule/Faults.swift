import SimulationSupport

/// What happens to hosts. Each fault is over before the next begins, but the cluster may not have recovered.
extension NodeWorld {
  /// A second disk may go only when the first has been made up for.
  private static let unrepeatableFaults: [Feature] = [.emptyDisk, .restore, .missesChanges]

  /// Causes faults until that second.
  func causeFaults(until endSeconds: Double) async throws {
    var faults = [
      .kills, .powerCuts, .blackouts, .partitions, .stalls, .failsInTurn, .missesChanges, .errors, .fullDisk,
      .emptyDisk, .restore, .pulledDisks, .diskChanges,
    ].filter(setting.has)
    if setting.causesEveryFault {
      try await causeEach(of: faults)
      faults.removeAll(where: Self.unrepeatableFaults.contains)
    }
    while driver.seconds < endSeconds, !faults.isEmpty {
      await pause(driver.draw { $0.ticks(0...2.5) })
      let (fault, host) = driver.draw { ($0.pick(faults), $0.pick(installed)) }
      try await cause(fault, on: host, for: driver.draw { $0.ticks($0.pick([0...0.2, 0...3, 0...3, 0...12])) })
      if Self.unrepeatableFaults.contains(fault) { faults.removeAll { $0 == fault } }
    }
  }

  /// Causes each fault once and briefly. Those that may outlast the clients come last.
  private func causeEach(of faults: [Feature]) async throws {
    let long: [Feature] = [.pulledDisks, .missesChanges, .failsInTurn]
    for fault in driver.draw({ $0.shuffled(faults.filter { !long.contains($0) }) }) + long.filter(faults.contains) {
      await pause(driver.draw { $0.ticks(0...1) })
      let withDisks = installed.filter { !$0.bay.disks.isEmpty }
      let (host, seconds) = driver.draw { ($0.pick(withDisks.isEmpty ? installed : withDisks), $0.ticks(0.5...3)) }
      guard fault == .pulledDisks, !withDisks.isEmpty else {
        try await cause(fault, on: host, for: seconds)
        continue
      }
      try await pullDisk(of: host, for: seconds)
      await hangDisk(of: host, for: seconds)
    }
  }

  private func cause(_ fault: Feature, on host: SimulatedHost, for seconds: Double) async throws {
    switch fault {
    case .kills, .powerCuts, .blackouts: try await crash(host, by: fault, for: seconds)
    case .partitions: await isolate(host, for: seconds)
    case .stalls: await host.stall(for: seconds)
    case .pulledDisks: try await upsetDisk(of: host, for: seconds)
    case .diskChanges: try await changeDisks(of: host)
    case .missesChanges: try await replaceWhileDown()
    case .errors: try await impair(host, .init(errorShare: driver.draw { $0.pick([0.01, 0.05, 0.3]) }), for: seconds)
    case .fullDisk:
      try await impair(
        host, driver.draw { $0.pick([.init(isFull: true), .init(isFull: true), .init(lacksInodes: true)]) },
        for: seconds)
    case .emptyDisk: try await loseDisk(of: host, for: seconds)
    case .restore: try await restore(host, after: seconds)
    default: try await killInTurn()
    }
  }

  /// Strikes at one of a host's next system calls, or between two. Sometimes another crash follows while the host starts, or once
  /// clients have seen what it has.
  private func crash(_ host: SimulatedHost, by fault: Feature, for seconds: Double) async throws {
    var fault = fault
    for _ in 0..<5 {
      let deadline = driver.seconds + driver.draw { $0.pick([0, 1, 2]) }
      let (callsMax, countsOnlySyncs) = driver.draw { $0.pick([(10, false), (60, false), (3, true), (10, true)]) }
      host.fuse.light(callCount: driver.draw { $0.below(callsMax) }, countsOnlySyncs: countsOnlySyncs) {
        [self, fault] in
        guard fault != .kills else { return host.kill() }
        for host in fault == .blackouts ? installed : [host] { host.losePower() }
      }
      try await startAll()
      while host.fuse.isLit, driver.seconds < deadline { await pause(0.05) }
      host.fuse.strike()
      guard driver.draw({ $0.chance(0.4) }) else { break }
      fault = driver.draw { [fault] in
        $0.pick([.kills, .powerCuts, .blackouts].filter { setting.has($0) || $0 == fault })
      }
      guard driver.draw({ $0.chance(0.5) }) else { continue }
      try await startAll()
      for key in Keys.hot where workload.history.hasRoom(for: key) { try await workload.read(key, at: host.index) }
    }
    await pause(fault == .blackouts ? seconds / 10 : seconds)
    try await startAll()
  }

  /// Starts the nodes that are down. Whatever has ended them, each file on their disks must be whole, and one version must have the
  /// same fields everywhere. This is checked at once, before clients overwrite the evidence.
  func startAll(but spared: SimulatedHost? = nil) async throws {
    var started: [StoredFile] = []
    for host in installed where !host.isUp && host !== spared {
      try await host.start()
      guard host.isUp else { continue }
      let (files, mayRot) = (try host.storedFiles(), setting.has(.rot) && host === rottingHost)
      if let file = files.first(where: { mayRot ? !$0.isDescribed : $0.content == nil && !$0.lacksRoom }) {
        throw Violation("a crash has torn \(file.path)")
      }
      started += files
      var difference = await host.indexDifference()
      if difference != nil, mayRot {
        // The node learns of a check's marks from quarantine/, which it reads before it counts its values.
        _ = await comesTrue(withinSeconds: 30, pauseSeconds: 0.05) {
          await client.status(of: host.index)?.isCountingValues != true
        }
        difference = await host.indexDifference()
      }
      if let difference {
        throw Violation("after a crash of \(host.name) \(difference)")
      }
    }
    guard setting.has(.tags), !started.isEmpty else { return }
    for other in try hosts.filter(\.isUp).flatMap({ try $0.storedFiles() }) {
      if started.contains(where: {
        $0.key == other.key && $0.content?.version == other.content?.version && $0.content != other.content
      }) {
        throw Violation("the copies of \(other.path) differ")
      }
    }
  }

  func isolate(_ host: SimulatedHost, for seconds: Double) async {
    driver.note("partitions", "\(host.name) is cut off")
    network.isolate(host.index, true)
    await pause(seconds)
    network.isolate(host.index, false)
    driver.tell("\(host.name) is reached again")
  }

  private func impair(_ host: SimulatedHost, _ defects: SimulatedDisk.Defects, for seconds: Double) async throws {
    let disk = host.drawDisk()
    driver.note(defects.errorShare == 0 ? "disks full" : "disks failing", "\(disk.path) has \(defects)")
    disk.defects = defects
    await pause(seconds)
    disk.defects = SimulatedDisk.Defects()
    driver.tell("the disk of \(host.name) works again")
    guard disk.needsRestart else { return }
    // The node takes no changes before it is restarted. An administrator may try a reload first.
    host.take { _ in }
    try await crash(host, by: driver.draw { $0.pick([.kills, .powerCuts]) }, for: 0)
  }

  private func loseDisk(of host: SimulatedHost, for seconds: Double) async throws {
    if !host.bay.disks.isEmpty, setting.memberCount < 3 || driver.draw({ $0.chance(0.5) }) {
      return try await replaceDisk(of: host, after: seconds)
    }
    let disks = [host.dataDisk] + (driver.draw { $0.chance(0.5) } ? host.bay.disks : [])
    driver.note("disks lost", "\(host.name) gets empty disks: \(disks.map(\.path))")
    for disk in disks { host.replaceDisk(disk, by: DiskImage()) }
    await pause(seconds)
    try await startAll()
  }

  /// Replaces a host while it is down, deletes values that it has, and changes the list again. The host is killed once more as it
  /// learns of that.
  private func replaceWhileDown() async throws {
    let host = administrator.members[0]
    host.kill()
    try await administrator.dismiss(host)
    await pause(8)
    for key in Keys.cold { await workload.delete(key) }
    await administrator.reorder()
    await pause(4)
    try await startAll()
    await pause(driver.draw { $0.ticks(0...1) })
    host.kill()
    try await startAll()
  }

  /// Kills one host after another: the next one when the last is back, and still lacks what it has missed. The list changes twice
  /// while the second is down. The cold keys are written while the first is down, and read while the third is.
  private func killInTurn() async throws {
    for (place, host) in driver.draw({ $0.shuffled(installed) }).enumerated() {
      host.kill()
      let other = driver.draw { $0.pick(hosts.filter(\.isUp)) }.index
      switch place {
      case 0: for key in Keys.cold { await workload.write(.put, key, at: other, isLarge: true) }
      case 1: for _ in 0..<2 { await administrator.reorder(within: 5) }
      default: for key in Keys.cold { try await workload.read(key, at: other) }
      }
      await pause(driver.draw { $0.ticks(2...9) })
      try await startAll()
      await pause(driver.draw { $0.ticks(0...0.5) })
    }
  }
}
