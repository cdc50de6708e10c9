import SimulationSupport

extension Story {
  /// A file can be seen before it is durable.
  static let ofSyncs = [
    Story("move-with-failed-sync", with: [.oneCopy]) { try await $0.moveWithFailedSync() },
    Story("read-before-sync", with: [.oneCopy]) { try await $0.readBeforeSync() },
  ]
}

extension NodeWorld {
  /// The new owner of an only copy fails to sync its name, finds the file in place at its next attempt, and loses power.
  fileprivate func moveWithFailedSync() async throws {
    let old = try await storeAtRest()[0]
    let new = hosts[(old.index + 1) % hosts.count]
    let disk = new.dataDisk
    disk.failOnce { $0.kind == .sync && $0.inode == disk.image.storyDirectory && disk.image.storyFile != nil }
    await administrator.swap(old, new)
    try await reach("the sync of a moved value has failed") { disk.hasFailedSync }
    _ = await comesTrue(withinSeconds: 40) { old.dataDisk.image.storyFile == nil }
    try reach("the new owner has the file", if: disk.image.storyFile != nil)
    new.loseAllUnsynced()
    try reach("the power cut has taken it", if: disk.image.storyFile == nil)
    try await startAll()
    try await readAtRest()
  }

  /// A client reads a key whose new file waits for its sync, and then the power fails.
  fileprivate func readBeforeSync() async throws {
    let owner = try await storeAtRest()[0]
    let (disk, old) = (owner.dataDisk, owner.dataDisk.image.storyFile)
    owner.syncSecondsMin = 1
    async let write = workload.write(.put, Self.storyKey, at: owner.index, isLarge: true)
    try await reach("the new file has its name", pauseSeconds: 0.01) { disk.image.storyFile != old }
    async let read = workload.read(Self.storyKey, at: owner.index)
    await pause(0.1)
    owner.loseAllUnsynced()
    _ = try await (write, read)
    try reach("the power cut has brought the old file back", if: disk.image.storyFile == old)
    owner.syncSecondsMin = 0
    try await startAll()
    try await readAtRest()
  }
}
