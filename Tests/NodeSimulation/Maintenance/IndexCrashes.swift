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
    let moments = try await momentsOfChanges()
    simulated_system_mount_again()
    for moment in moments {
      let image = check.driver.draw { random in moment.afterPowerCut { random.chance(0.5) } }
      try await expectTrueIndex(of: try restart(on: image), after: "a power cut")
    }
  }

  /// A write, a change of fields in place and a deletion, before and after the index is written.
  private func momentsOfChanges() async throws -> [DiskJournal] {
    let store = try await openFilled()
    try await store.buildIndex()
    for key in keys { await store.saveListing(of: key.slot.group, atMicroseconds: .max) }
    check.disk.replace(by: check.disk.image)
    let stored = try await put(keys[0], in: store)
    store.updateIndex()
    let fields = try ValueFields(["Content-Type": "text/plain"])
    let change = FieldsChange(ofValueWith: stored.checksum, byteCount: stored.valueBytes, to: fields)
    _ = try required(await store.change(change, of: keys[0]))
    _ = try await store.delete(keys[1])
    store.updateIndex()
    await store.saveListing(of: keys[0].slot.group, atMicroseconds: .max)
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
    try await store.buildIndex()
    if let difference = try await IndexCheck(store: store).differenceWithListing() {
      throw Violation("after \(crash) \(difference)")
    }
  }
}
