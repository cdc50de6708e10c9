import KVCore
import SimulationSupport

/// The faults that a slow transfer must survive. Each affects one host, and is over when its function returns.
extension NodeWorld {
  /// How long a disk of `Disks=` returns errors before it disappears. If it stayed, its host would reopen it
  /// repeatedly, and a simulated host has threads for only a few attempts.
  private static let mountedFailureSeconds = 2.0
  private static let timedOutSeconds = 40.0

  func cause(_ fault: SlowTransfer.Fault, on host: SimulatedHost, _ disk: SimulatedDisk, for seconds: Double)
    async throws
  {
    switch fault {
    case .restart:
      host.kill()
      try await host.start()
      await pause(seconds)
    case .kill:
      host.kill()
      await pause(seconds)
      try await host.start()
    case .stall: await host.stall(for: seconds)
    case .partition: await isolate(host, for: seconds)
    case .failingDisk: try await fail(disk, of: host, for: seconds)
    case .hangingDisk: await host.hangStoringDisks(for: seconds)
    case .timedOutDisk: await host.hangStoringDisks(for: Self.timedOutSeconds)
    case .removedDisk:
      try reach("a disk is removed", if: await host.order(.remove(disk: disk.path)))
      await pause(seconds)
      host.kill()
      try await host.start()
    }
  }

  /// Returns the host's disk that owns the key, or else any of its disks that store values.
  func disk(of key: String, on host: SimulatedHost) async throws -> SimulatedDisk {
    let owners = try await ask("GET", "\(key)?owners", at: host.index).text
    let paths = try required(await client.status(of: host.index)).disks.filter {
      owners.contains("\"\(MemberName.of(host.name, disk: $0.number))\"")
    }.map(\.path)
    return host.storingDisks.first { paths.contains($0.path) } ?? host.storingDisks[0]
  }

  private func fail(_ disk: SimulatedDisk, of host: SimulatedHost, for seconds: Double) async throws {
    driver.note("disks failing", "\(disk.path) fails all reads and writes")
    disk.setUnreadable(true)
    // After a failed sync or change of attributes, a store would refuse changes until its node restarts.
    disk.fail(count: .max) { [.write, .allocate, .createFile].contains($0.kind) }
    if disk === host.dataDisk {
      await pause(seconds)
      disk.setUnreadable(false)
      return disk.fail(count: 0) { _ in false }
    }
    await pause(Self.mountedFailureSeconds)
    let image = host.bay.pull(disk)
    await pause(seconds - Self.mountedFailureSeconds)
    try host.bay.putBack(image)
  }
}
