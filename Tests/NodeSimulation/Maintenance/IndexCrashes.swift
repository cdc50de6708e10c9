import KVCluster
import KVCore
import KVLinux
import KVStore
import SimulatedSystem
import SimulationSupport

/// Starts after a crash: the index must say what the files say.
extension Maintenance {
  /// Kills the process after each system call of some changes.
  func killAmidChanges() async throws {
    for moment in try await momentsOfChanges() {
      let store = try restart(on: moment.visible)
      if store.index.needsBuilding { throw Violation("the index is rebuilt after a kill") }
      try await expectTrueIndex(of: store, after: "a kill")
    }
    // The index may be what has ended the last process.
    guard try restart(on: check.disk.image).index.needsBuilding else {
      throw Violation("the index outlives two crashes in a row")
    }
  }

  func cutPowerAmidChanges() async throws {
    try await cutPower(at: try await momentsOfChanges())
  }

  /// Even a relaxed store keeps its index, but only once within the hour.
  func cutPowerAtRest() async throws {
    let store = try open(.relaxed)
    try await store.indexer.build()
    try await check.expectDurable("a rest") {
      for key in keys { try await put(key, in: store) }
      rest(store)
    }
    simulated_system_mount_again()
    let next = try restart(on: check.disk.journal.synced)
    if next.index.needsBuilding { throw Violation("the index is rebuilt after a power cut at rest") }
    try await expectTrueIndex(of: next, after: "a power cut")
    rest(next)
    guard try restart(on: check.disk.image).index.needsBuilding else {
      throw Violation("the index outlives two crashes in a row")
    }
  }

  /// After a failed sync the next one reports success, although the values are lost.
  func failSyncAtRest() async throws {
    let store = try open(.relaxed)
    try await store.indexer.build()
    try await put(keys[0], in: store)
    check.disk.before(.syncAll) { throw Unsettled("the disk fails") }
    for _ in 0..<2 { rest(store) }
    if DiskTree(check.disk.image).files["data/index/clean"] != nil {
      throw Violation("the index counts as synced after a failed sync")
    }
  }

  /// The rest ends with a change of the map alone, and with one that no directory shows.
  func cutPowerAfterRest() async throws {
    let store = try open()
    let stored = try await put(keys[0], in: store)
    try await store.indexer.build()
    rest(store)
    try await check.expectSafe("a comparison at rest", marker: ("data/index/clean", "data/index/")) {
      await store.indexer.compareIndex(of: 0)
    }
    // This change comes while the map is being synced.
    check.disk.before(.sync) { store.index.markForComparison([0]) }
    rest(store)
    if DiskTree(check.disk.image).files["data/index/clean"] != nil {
      throw Violation("a changed index counts as synced")
    }
    try await store.indexer.build()
    check.disk.replace(by: check.disk.image)
    rest(store)
    try await changeFields(of: stored, in: store)
    try await cutPower(at: check.disk.journal.moments)
  }

  /// Does what the node does in two minutes without a change.
  private func rest(_ store: Store) {
    store.indexer.update()
    for _ in 0..<2 { store.indexer.syncAtRest() }
  }

  private func changeFields(of stored: ValueAttribute, in store: Store) async throws {
    let fields = try ValueFields(["Content-Type": "text/plain"])
    let change = FieldsChange(ofValueWith: stored.checksum, byteCount: stored.valueBytes, to: fields)
    _ = try required(await store.writer.change(change, of: keys[0]))
  }

  /// The last moment comes first: each start changes the times of files, which the disk does not set back.
  private func cutPower(at moments: [DiskJournal]) async throws {
    simulated_system_mount_again()
    for moment in moments.reversed() {
      let image = check.driver.draw { random in moment.afterPowerCut { random.chance(0.5) } }
      try await expectTrueIndex(of: try restart(on: image), after: "a power cut")
    }
  }

  /// A write, a change of fields in place and a deletion, before and after the index is written.
  private func momentsOfChanges() async throws -> [DiskJournal] {
    let store = try await openFilled()
    try await store.indexer.build()
    for key in keys { await store.indexer.saveListing(of: key.slot.group, atMicroseconds: .max) }
    check.disk.replace(by: check.disk.image)
    let stored = try await put(keys[0], in: store)
    store.indexer.update()
    try await changeFields(of: stored, in: store)
    _ = try await store.writer.delete(keys[1])
    store.indexer.update()
    await store.indexer.saveListing(of: keys[0].slot.group, atMicroseconds: .max)
    return check.disk.journal.moments
  }

  private func restart(on image: DiskImage) throws -> Store {
    check.disk.unmount()
    check.disk.replace(by: image)
    try check.disk.mount()
    // Without the state directory, which would take an earlier moment for a restored backup.
    return try Store(path: path, durability: .full, minimumFree: .bytes(0))
  }

  private func expectTrueIndex(of store: Store, after crash: String) async throws {
    check.driver.note("maintenance operations", "a start after \(crash)")
    try await store.indexer.build()
    if let difference = try await IndexCheck(store: store).differenceWithListing() {
      throw Violation("after \(crash) \(difference)")
    }
  }
}
