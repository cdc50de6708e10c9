import SimulationSupport

extension Story {
  /// A change can be seen before it is durable, or whole.
  static let ofSyncs = [
    Story("move-with-failed-sync", with: [.oneCopy]) { try await $0.moveWithFailedSync() },
    Story("read-before-sync", with: [.oneCopy]) { try await $0.readBeforeSync() },
    Story("failed-undo", with: [.tags]) { try await $0.changeTagsWithFailedUndo() },
  ]
}

extension NodeWorld {
  /// The new owner of an only copy fails to sync its name, finds the file in place at its next attempt, and loses power.
  fileprivate func moveWithFailedSync() async throws {
    let old = try await storeAtRest()[0]
    let new = hosts[(old.index + 1) % hosts.count]
    let disk = new.dataDisk
    disk.fail { $0.kind == .sync && $0.inode == disk.image.storyDirectory && disk.image.storyFile != nil }
    await administrator.swap(old, new)
    try await reach("the sync of a moved value has failed") { disk.needsRestart }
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

  /// An owner records the version of new tags, and can neither set the tags nor take the version back.
  fileprivate func changeTagsWithFailedUndo() async throws {
    let owner = try await storeAtRest()[0]
    let (disk, file) = (owner.dataDisk, owner.dataDisk.image.storyFile)
    disk.fail(count: 2, after: 1) { $0.changesAttribute && $0.inode == file }
    await workload.changeTags(of: Self.storyKey)
    try await reach("the undoing has failed") { disk.needsRestart }
    let isReported = await comesTrue(withinSeconds: 30) {
      await client.status(of: owner.index)?.problems.contains { $0.code == .diskFailed } == true
    }
    guard isReported else { throw Violation("\(owner.name) does not report that it takes no changes") }
    for host in hosts { try await workload.read(Self.storyKey, at: host.index) }
    owner.kill()
    try await startAll()
    try await readAtRest()
  }
}
