import KVCluster
import KVCore
import KVLinux
import KVStore

/// The check, the packer and snapshots.
extension Maintenance {
  func quarantine() async throws {
    let store = try open()
    for key in keys {
      let version = try await putDamaged(key, in: store).blob
      try await check.expectSafe("a reader's quarantine") { try await store.verifier.verify(version, of: key) }
      _ = try await putDamaged(key, in: store)
      try await check.expectSafe("a check") {
        _ = try await Scrub(dataDirectory: path, repairs: true, bytesPerSecondMax: 1 << 20).run { _ in }
      }
    }
  }

  func quarantineDespiteWriter() async throws {
    let (store, key) = (try open(), keys[0])
    var voted = try await putDamaged(key, in: store)
    voted.ballot = try store.votes.ballot(above: voted.ballot)
    check.disk.before(.createFile) { [voted] in
      try file(of: key).setAttribute(ValueAttribute.name, voted.encoded)
      try file(of: key).sync()
    }
    try await check.expectSafe("a quarantine beside a vote") { try await store.verifier.verify(voted.blob, of: key) }

    let version = try await putDamaged(key, in: store).blob
    let (directory, name) = place(of: key)
    try write("copy", in: directory)
    check.disk.before(.rename) {
      try Directory(path: directory).rename("copy", to: name, in: Directory(path: directory))
      // Another check's sync, before the copy is put back.
      check.disk.before(.rename) { try Directory(path: "\(path)/quarantine").sync() }
    }
    try await check.expectSafe("a quarantine beside an administrator", discards: true) {
      try await store.verifier.verify(version, of: key)
    }
  }

  private func putDamaged(_ key: Key, in store: Store) async throws -> ValueAttribute {
    let stored = try await put(key, in: store)
    try [~Self.bytes[0]].withBytes { try file(of: key).write($0, at: 0) }
    return stored
  }

  func pack() async throws {
    _ = try await openFilled()
    try await check.expectSafe("a packer's first start") { _ = try packer(.unpack) }
    for goal in [PackingSelection.Goal.pack(storedBeforeNanoseconds: .max), .unpack] {
      try await check.expectSafe("a packer's run", discards: true) {
        var packer = try packer(goal)
        _ = await packer.run()
      }
    }
    let (directory, name) = place(of: keys[0])
    try write("new", in: "\(path)/packing")
    try await check.expectDurable("a packer's start after a kill") {
      _ = try Directory(path: directory).exchange(name, with: "new", in: Directory(path: "\(path)/packing"))
      _ = try packer(.unpack)
    }
  }

  private func packer(_ goal: PackingSelection.Goal) throws -> Packer {
    let progress = PackingProgress(bytesPerSecondMax: 1 << 20) { _ in }
    return try Packer(PackingSelection(dataDirectory: path, goal), leaving: .bytes(0), progress)
  }

  func snapshot() async throws {
    let store = try await openFilled()
    let snapshot = try Snapshot(dataDirectory: path)
    let (begun, finished) = (
      ("data/snapshot.new/format", "data/snapshot.new/"), ("data/snapshot/format", "data/snapshot/")
    )
    try await check.expectSafe("a snapshot's beginning", marker: begun) { _ = try snapshot.begin() }
    try await put(PartName(.random(), number: 1).key, in: store)
    try await check.expectSafe("a snapshot's end", marker: finished) {
      _ = try snapshot.finish(partRetention: .seconds(3600))
    }
    try await check.expectSafe("a snapshot's replacement", marker: finished) {
      try check.retrying(after: .unlink) { _ = try snapshot.begin() }
    }
  }
}
