import KVCore
import KVServer
import SimulationSupport

/// What happens to single disks of hosts with `Disks=`.
extension NodeWorld {
  private static let longHangSeconds = 45.0

  /// Pulls a disk or has one hang, if the host has any.
  func upsetDisk(of host: SimulatedHost, for seconds: Double) async throws {
    guard !host.bay.disks.isEmpty else { return }
    guard driver.draw({ $0.chance(0.6) }) else { return await hangDisk(of: host, for: seconds) }
    try await pullDisk(of: host, for: seconds)
  }

  /// Has a disk hang, sometimes for so long that its host takes it out of service.
  func hangDisk(of host: SimulatedHost, for seconds: Double) async {
    let (lane, seconds) = driver.draw {
      ($0.below(host.bay.disks.count), $0.pick([seconds, seconds, Self.longHangSeconds]))
    }
    driver.note("disks hanging", "a disk of \(host.name) hangs for \(seconds) s")
    host.bay[hangingUntilSecondsOf: lane] = driver.seconds + seconds
    // Any of the host's disks may have that lane.
    if seconds == Self.longHangSeconds { host.bay.disks.forEach(host.bay.noteReturn) }
    await pause(seconds)
  }

  /// Pulls a disk and puts it back.
  func pullDisk(of host: SimulatedHost, for seconds: Double) async throws {
    let disk = driver.draw { $0.pick(host.bay.disks) }
    driver.note("disks pulled", "\(disk.path) is pulled")
    let image = host.bay.pull(disk)
    await pause(seconds)
    try host.bay.putBack(image)
  }

  /// Adds or removes a disk, without waiting for its values. The host may refuse; adding a removed disk takes it back.
  func changeDisks(of host: SimulatedHost) async throws {
    guard !host.bay.disks.isEmpty else { return }
    if host.bay.disks.count < 4, driver.draw({ $0.chance(0.4) }) {
      let disk = host.bay.insert(DiskImage())
      try disk.mount()
      return _ = await host.order(.add(path: disk.path))
    }
    let path = driver.draw { $0.pick(host.bay.disks) }.path
    await host.order(driver.draw { $0.chance(0.6) } ? .remove(disk: path) : .add(path: path))
  }

  /// Puts an empty disk in the place of one that is lost.
  func replaceDisk(of host: SimulatedHost, after seconds: Double) async throws {
    let old = driver.draw { $0.pick(host.bay.disks) }
    // The host must know it by its present path.
    try await eventually(pauseSeconds: 1) {
      guard await host.order(.add(path: old.path)) else { throw Unsettled("\(old.path) cannot be added") }
    }
    driver.note("disks lost", "\(old.path) is lost")
    _ = host.bay.pull(old)
    await pause(seconds)
    let new = host.bay.insert(DiskImage())
    try new.mount()
    try await eventually(pauseSeconds: 1) {
      guard await host.order(.replace(disk: old.path, path: new.path)) else {
        throw Unsettled("\(old.path) cannot be replaced")
      }
    }
  }

  /// The first of three hosts has four disks, and the others have few.
  func liveWithLostDisks() async throws {
    try await returnToFirstShape()
    try await decideWithoutLargestHost()
    guard administrator.copies > 1 else { return try await keepDisks(of: [hosts[0]], although: "it has only copies") }
    try await keepDisks(of: [hosts[0], hosts[2]], although: "values have no majority left")
    try await keepDisks(of: [hosts[0], hosts[0], hosts[0]], although: "most of its host's have failed")
    try await giveUpTwoDisks()
  }

  /// Lists the first three hosts again, and gives the first one four disks in service.
  private func returnToFirstShape() async throws {
    await administrator.list(hosts.prefix(3))
    await pause(5)
    try await readAtRest()
    for host in administrator.members {
      let serving = try required(await client.status(of: host.index)).disks.filter(\.state.serves).map(\.path)
      for disk in host.bay.disks where !serving.contains(disk.path) { _ = host.bay.pull(disk) }
    }
    for _ in hosts[0].bay.disks.count..<max(hosts[0].bay.disks.count, 4) { try await addDisk(to: hosts[0]) }
    try await readAtRest()
  }

  private func decideWithoutLargestHost() async throws {
    let version = await client.status(of: 1)?.layout ?? 0
    hosts[0].kill()
    try await addDisk(to: hosts[1])
    try await eventually {
      guard await client.status(of: 1)?.layout ?? 0 > version else {
        throw Unsettled("most hosts decide nothing without the largest")
      }
    }
    try await startAll()
    try await readAtRest()
  }

  /// Pulls a disk of each of these hosts. None may be given up.
  private func keepDisks(of struck: [SimulatedHost], although reason: String) async throws {
    let version = await client.status(of: 0)?.layout
    let images = struck.map { $0.bay.pull($0.bay.disks[0]) }
    await pause(8)
    for host in hosts { host.take { $0.diskGrace = .seconds(1) } }
    await pause(10)
    guard await client.status(of: 0)?.layout == version else {
      throw Violation("a disk is given up although \(reason)")
    }
    for host in hosts { host.take { $0.diskGrace = nil } }
    await pause(6)
    for (host, image) in zip(struck, images) { try host.bay.insert(image).mount() }
    try await readAtRest()
  }

  private func giveUpTwoDisks() async throws {
    for disk in hosts[0].bay.disks.prefix(2) { _ = hosts[0].bay.pull(disk) }
    await pause(8)
    for key in Keys.cold { await workload.write(.put, key, at: 0) }
    hosts[0].take { $0.diskGrace = .seconds(1) }
    try await eventually(pauseSeconds: 0.1) {
      let status = await client.status(of: 0)
      if status?.progress?.prefix(while: { $0 != ":" }).count(where: { $0 == "/" }) == 2 {
        throw Violation("two disks are given up at once")
      }
      guard status?.disks.count(where: { $0.state == .givenUp }) == 2 else {
        throw Unsettled("failed disks are not given up")
      }
    }
    try await readAtRest()
  }
}
