import KVCore
import KVLinux
import KVStore

/// The steps of `kvctl restore` on one store.
extension Maintenance {
  func replaceStore() async throws {
    _ = try await openFilled()
    let format = try required(Directory(path: path).contents(of: StoreReplacement.formatFileName, bytesMax: 64))
    let replacement = try StoreReplacement(path: path)
    try await check.expectSafe("a restore's beginning") { try replacement.begin() }
    try await check.expectDurable("a restore's end") {
      // Like rsync, this does not sync.
      _ = try Directory(path: place(of: keys[0]).directory).createFile("copied")
      try replacement.finish(format: format)
    }
    try await check.expectSafe("a restore's confirmation") {
      try StoreReplacement.clearStoreRecords(inStateDirectory: Directory(path: statePath))
    }
    try replacement.begin()
    try await check.expectDurable("the emptying of a store") { try replacement.erase() }
    // Without `format`, a node would make a new store around what is left.
    let moment = try required(check.disk.journal.moments.first { DiskTree($0.visible).files["data/format"] == nil })
    guard DiskTree(moment.afterPowerCut { false }).values.isEmpty else {
      throw Violation("values can outlast the format of an emptied store")
    }
  }
}
