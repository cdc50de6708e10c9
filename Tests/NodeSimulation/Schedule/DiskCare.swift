import KVCore
import KVLinux
import KVStore
import SimulationSupport

/// What happens to disks beside the other faults: they get slow, their bits rot, and they are checked and packed.
extension NodeWorld {
  /// The one host whose bits rot.
  var rottingHost: SimulatedHost { hosts[0] }

  /// Goes on until that second.
  func tendDisks(until endSeconds: Double) async throws {
    let choices = [.rot, .packing, .slowDisk].filter(setting.has)
    while driver.seconds < endSeconds, !choices.isEmpty {
      await pause(driver.draw { $0.ticks(0...1) })
      let host = driver.draw { $0.pick(installed) }
      switch driver.draw({ $0.pick(choices) }) {
      case .rot: if driver.draw({ $0.chance(0.2) }) { await check(rottingHost) } else { try flipBit() }
      case .packing: await pack(host, driver.draw { $0.chance(0.2) } ? .unpack : .pack(storedBeforeNanoseconds: .max))
      default:
        host.slowSeconds = driver.draw { $0.pick([0, 0, 0.05, 0.3, 2]) }
        driver.note("disks slowed", "syncs on \(host.name) take up to \(host.slowSeconds) s")
      }
    }
    for host in hosts { host.slowSeconds = 0 }
  }

  /// As `kvctl check`.
  func check(_ host: SimulatedHost, bytesPerSecondMax: Int = 1 << 20) async {
    for store in host.storePaths {
      await host.runTool(on: store) { [driver] path in
        _ = try await Scrub(dataDirectory: path, repairs: true, bytesPerSecondMax: bytesPerSecondMax).run { event in
          driver.note("findings of checks", "the check of \(host.name) finds \(event)")
        }
      }
    }
  }

  /// As `kvctl compress`, or with `--undo`.
  func pack(_ host: SimulatedHost, _ goal: PackingSelection.Goal) async {
    await host.runTool { [driver] path in
      let progress = PackingProgress(bytesPerSecondMax: 1 << 20) { _ in }
      var packer = try Packer(PackingSelection(dataDirectory: path, goal), leaving: .bytes(0), progress)
      for _ in 0..<(await packer.run().values) {
        driver.note("values packed or unpacked", "\(host.name) has rewritten a value")
      }
    }
  }

  /// Damages a value that two other hosts have too. Nothing can repair the only copy of a write that is in progress.
  private func flipBit() throws {
    guard rottingHost.isUp else { return }
    let all = try hosts.filter(\.isUp).flatMap { try $0.storedFiles() }
    let spare = all.filter { file in
      rottingHost.storingDisks.contains { $0.holds(file) } && file.content?.bytes.isEmpty == false
        && all.count { $0.key == file.key && $0.content == file.content } >= 3
    }
    guard !spare.isEmpty else { return }
    let file = driver.draw { $0.pick(spare) }
    if setting.has(.badSectors), driver.draw({ $0.chance(0.7) }) {
      try spoil(file, wholly: false)
    } else {
      try flipBit(in: file.path)
    }
  }

  /// Gives a file a bad sector, or a bad inode.
  func spoil(_ file: StoredFile, wholly: Bool) throws {
    try place(of: file).disk.spoil(Int(File(path: file.path).status().inode), wholly: wholly)
    driver.note(wholly ? "bad inodes" : "bad sectors", "\(file.path) cannot be read")
  }

  func place(of file: StoredFile) throws -> (host: SimulatedHost, disk: SimulatedDisk) {
    try required(
      hosts.flatMap { host in ([host.dataDisk] + host.bay.disks).map { (host, $0) } }.first { $1.holds(file) })
  }

  func flipBit(in path: String, withinFirstBytes limit: Int = .max) throws {
    let file = try File(writingPath: path)
    let byteCount = min(try file.status().byteCount, limit)
    let (offset, bit) = driver.draw { ($0.below(byteCount), $0.below(8)) }
    try file.bytes(offset..<offset + 1).map { $0 ^ 1 << bit }.withBytes { try file.write($0, at: offset) }
    driver.note("bits flipped", "byte \(offset) of \(path) rots")
  }
}
