import KVCore
import SimulationSupport

extension Story {
  /// A power cut takes the index of a disk with only copies.
  static let ofKeyLogs = [
    Story("fsck-after-power-cut", with: [.oneCopy]) { try await $0.loseValueAfterPowerCut() },
    Story("deleted-before-power-cut", with: [.oneCopy]) { try await $0.deleteBeforePowerCut() },
    Story("deleted-before-power-cut-with-journal", with: [.oneCopy, .journal]) { try await $0.deleteBeforePowerCut() },
    Story("unsynced-before-power-cut", with: [.oneCopy]) { try await $0.loseUnacknowledgedValue() },
  ]
}

extension NodeWorld {
  func checkNothingHasVanished() async throws {
    if await reportsProblem(.valuesVanished) { throw Violation("the status reports a loss that has not happened") }
  }

  /// Stores the story's key, and has the kernel write back all that is not synced. Returns the owner.
  private func storeLongAgo() async throws -> SimulatedHost {
    let host = try await storeAtRest()[0]
    await pause(3)
    host.dataDisk.replace(by: host.dataDisk.image)
    return host
  }

  private func restartAfterPowerCut(_ host: SimulatedHost) async throws {
    host.loseAllUnsynced()
    try await host.start()
    await pause(10)
  }

  fileprivate func loseValueAfterPowerCut() async throws {
    let host = try await storeLongAgo()
    try spoil(storyCopies()[0], wholly: true)
    host.loseAllUnsynced()
    try await checkFileSystems(of: host)
    await pause(10)
    guard await reportsProblem(.valuesVanished) else { throw Violation("a value has vanished unreported") }
    try await followStatus()
    host.dataDisk.replace(by: host.dataDisk.image)
    try await restartAfterPowerCut(host)
    try await checkNothingHasVanished()
  }

  /// The second time, the log cannot be written.
  fileprivate func deleteBeforePowerCut() async throws {
    for failureCount in [0, Int.max] {
      let host = try await storeLongAgo()
      host.dataDisk.fail(count: failureCount) { $0.kind == .write }
      await workload.delete(Self.storyKey, at: host.index)
      host.dataDisk.fail(count: 0) { _ in false }
      try await restartAfterPowerCut(host)
      try reach("the value is deleted", if: storyCopies().isEmpty)
      try await checkNothingHasVanished()
    }
  }

  /// The disk keeps all but the name of a value whose sync is slow.
  fileprivate func loseUnacknowledgedValue() async throws {
    let host = try await storeAtRest()[0]
    await workload.delete(Self.storyKey)
    host.syncSecondsMin = 4
    async let result = workload.write(.put, Self.storyKey, at: host.index, isLarge: true)
    try await reach("the value has its name", pauseSeconds: 0.05) { host.dataDisk.image.storyFile != nil }
    await pause(2)
    host.kill()
    try reach("it is not acknowledged", if: await result == .unknown)
    host.dataDisk.remove(DiskImage.path(of: try Key(Keys.name(Self.storyKey).utf8)))
    host.syncSecondsMin = 0
    try await restartAfterPowerCut(host)
    try await checkNothingHasVanished()
  }
}
