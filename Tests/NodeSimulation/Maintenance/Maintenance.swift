import KVCluster
import KVCore
import KVLinux
import KVStore
import SimulationSupport

/// A schedule of one store, for operations that are too rare for a cluster's power cuts to meet each of their system calls.
struct Maintenance {
  static let bytes = [UInt8](repeating: 7, count: SmallContent.bytesMax + 1)

  let check: PowerCutCheck
  /// A short one, and one whose file lies in a directory of its own.
  let keys: [Key]

  /// `fuse` is that of the calling task, so that the disks take its calls for a node's.
  static func run(_ driver: Driver, _ fuse: Fuse) async throws {
    let courses = [
      startAndStop, startAfterKill, completeTags, undoTags, probe, leaveRelaxedMode, setAside, quarantine,
      quarantineDespiteWriter, pack,
      snapshot, join,
      adopt, killAmidChanges, cutPowerAmidChanges, cutPowerAtRest, cutPowerAfterRest, failSyncAtRest, takeDisk,
      keepVersion, replaceStore, removeDisk,
    ]
    for (number, course) in courses.enumerated() {
      let disk = SimulatedDisk(path: "disk\(number)", .eachFile, driver, fuse, hasIndex: true)
      try disk.mount()
      _ = try Directory(path: disk.path).makeDirectory("state")
      let name = "key\(driver.draw { $0.below(1000) })"
      let keys = try [name, name + String(repeating: "-", count: 240)].map { try Key(Array($0.utf8)) }
      try await course(Maintenance(check: PowerCutCheck(disk: disk, driver: driver), keys: keys))()
    }
  }

  var path: String { "\(check.disk.path)/data" }
  var statePath: String { "\(check.disk.path)/state" }

  func open(_ durability: Durability = .full) throws -> Store {
    try Store(path: path, durability: durability, minimumFree: .bytes(0), stateDirectory: statePath)
  }

  /// Opens the store, and gives each key a value.
  func openFilled() async throws -> Store {
    let store = try open()
    for key in keys { try await put(key, in: store) }
    return store
  }

  @discardableResult
  func put(_ key: Key, in store: Store, storedAtNanoseconds: Int64? = nil) async throws -> ValueAttribute {
    var value = try store.writer.stage(key, byteCount: nil)
    value.storedAtNanoseconds = storedAtNanoseconds
    try Self.bytes.withBytes { try value.append($0) }
    return try await value.commit().attribute
  }

  /// Where a key's file lies below `values/`.
  func place(of key: Key) -> (directory: String, name: String) {
    let names = ValuePath(key: key, slot: key.slot)
    return (([path, StoreName.values] + names.directories).joined(separator: "/"), names.fileName)
  }

  func file(of key: Key) throws -> File { try File(writingPath: "\(place(of: key).directory)/\(place(of: key).name)") }

  /// Writes a durable file without attributes, as an administrator would.
  func write(_ name: String, in directory: String) throws {
    let file = try Directory(path: directory).createFile(name)
    try Self.bytes.withBytes { try file.write($0, at: 0) }
    try file.sync()
  }
}

/// Starts and stops.
extension Maintenance {
  private func startAndStop() async throws {
    try await check.expectSafe("the first start") { _ = try DataDirectory.open(path: path, stateDirectory: statePath) }
    let cleanMark = ("data/index/clean", "data/index/")
    do {
      let store = try open()
      try await store.indexer.build()
      try await check.expectSafe("a write") { try await put(keys[1], in: store) }
      try write(place(of: keys[0]).name, in: place(of: keys[0]).directory)
      try await check.expectSafe("the description of a plain file") {
        _ = try await store.records.acceptedValue(keys[0])
      }
      try await check.expectSafe("a stop", marker: cleanMark, discards: true) {
        try await put(keys[0], in: store)
        try store.close()
      }
    }
    // A relaxed start, like one on ext4, does not sync the whole file system, which would hide a missing sync.
    try await check.expectSafe("a start after a stop") { _ = try open(.relaxed) }
    _ = try Directory(path: statePath).removeFile("store")
    try await check.expectSafe("a start after a restore", marker: ("state/store", "state/")) {
      try check.retrying(after: .unlink) { _ = try DataDirectory.open(path: path, stateDirectory: statePath) }
    }
  }

  /// A relaxed store leaves what a node leaves that is killed before its syncs.
  private func startAfterKill() async throws {
    _ = try open()
    try await check.expectDurable("a start after a kill") {
      try await put(keys[0], in: open(.relaxed))
      _ = try open()
    }
  }

  /// Stores a value durably, and returns the vote that gives it other tags.
  private func stageTags() async throws -> () async -> RegisterResponse? {
    let store = try open()
    let stored = try await put(keys[0], in: store)
    let fields = try ValueFields(["Kvnode-Meta-A": "b"])
    let change = FieldsChange(ofValueWith: stored.checksum, byteCount: stored.valueBytes, to: fields)
    let sealed = try required(store.blobs.seal(change, of: keys[0], as: BlobID(member: Member(9), counter: 1)))
    store.set(ValuePath.shards.map { _ in GroupOwnership(epoch: 1, isShared: true) })
    let request = RegisterRequest.accept(try store.votes.ballot(above: .none), sealed.descriptor)
    check.disk.replace(by: check.disk.image)
    return {
      await Registers(store.acceptor, store.groupFiles, store.records, store.votes).answer(
        request, keys[0], isCurrent: { true }, from: nil, fetch: { _ in false })
    }
  }

  /// The disk takes the new version and refuses its tags. A power cut then keeps any one of the changes that were not synced.
  private func undoTags() async throws {
    let vote = try await stageTags()
    let before = check.disk.image
    let file = try required(before.inode(at: ["data"] + DiskImage.path(of: keys[0])))
    check.disk.fail(after: 1) { $0.changesAttribute && $0.inode == file }
    guard await vote() == .unable else { throw Violation("tags that the disk has refused are accepted") }
    for kept in check.disk.journal.moments.indices {
      var numbers = (0...).makeIterator()
      let left = check.disk.journal.afterPowerCut { numbers.next() == kept }
      guard left.inodes[file].attributes == before.inodes[file].attributes else {
        throw Violation("a version that was taken back returns with the old tags")
      }
    }
  }

  /// Cuts the power when a value has a new version and still its old tags. Of all that was not synced, only that version is kept.
  private func completeTags() async throws {
    let answer = try await stageTags()()
    guard answer == .done else { throw Violation("new tags are not accepted: \(answer.debugDescription)") }
    let (moments, complete) = (check.disk.journal.moments, check.disk.image)
    let values = { DiskTree($0).files(below: "data/values/") }
    let moment = try required(moments.first { values($0.visible) != values(moments[0].visible) })
    var left = moment.afterPowerCut { false }
    let file = try required(left.inode(at: ["data"] + DiskImage.path(of: keys[0])))
    for (name, bytes) in moment.visible.inodes[file].attributes { left.apply(.attribute(file, name: name, bytes)) }
    check.disk.unmount()
    check.disk.replace(by: left)
    try check.disk.mount()
    try await check.expectSafe("a start amid a change of tags") {
      _ = try DataDirectory.open(path: path)
      guard values(check.disk.image) == values(complete) else { throw Violation("a new version keeps its old tags") }
    }
  }

  private func takeDisk() async throws {
    try await check.expectSafe("the labelling of a disk") { _ = try DiskFiles.label(check.disk.path, as: "node1/1") }
  }

  private func removeDisk() async throws {
    let store = try open()
    try Directory(path: "\(check.disk.path)/data/staging").replaceFile("upload", by: "new", [1])
    store.staging.discardAll()
    guard check.disk.journal.synced.inode(at: ["data", "staging", "upload"]) == nil else {
      throw Violation("a power cut brings a staged file back on a removed disk")
    }
  }

  private func probe() async throws {
    let store = try open()
    check.disk.before(.sync) { throw Violation("no room") }
    guard (try? store.probe()) == nil else { throw Violation("a disk that cannot sync passes the probe") }
  }

  private func leaveRelaxedMode() async throws {
    let store = try open(.relaxed)
    try await check.expectDurable("a relaxed write of a joining value") {
      try await put(keys[0], in: store, storedAtNanoseconds: 1)
    }
    try await check.expectDurable("the first vote of a relaxed store") {
      try await put(keys[1], in: store)
      await store.prepareToVote()
    }
  }
}

func required<Value>(_ value: Value?, file: String = #fileID, line: Int = #line) throws -> Value {
  guard let value else { throw Violation("\(file):\(line) has found nothing") }
  return value
}
