import KVCore
import KVLinux
import Synchronization

/// The file `index/changing`, which lists the keys whose files may be newer than the index. It lets a node reuse the
/// index after its process was killed.
///
/// Neither this file nor the index is synced. The file is therefore valid only within the same boot and mount, in which
/// the kernel has kept all writes.
final class ChangingKeys: Sendable {
  /// The state that a killed process has left in the file.
  struct RecoveredState {
    let keys: [Key]
    /// The groups whose directories changed after that process last wrote to the file.
    let changedGroups: [Int]
  }

  private struct State {
    /// The numbers of the entries that may be reused. Entry 0 is the file's header.
    var free: [Int] = []
    var entryCount = 1
    var isAbandoned = false
    var isRemoved = false
  }

  static let name = "changing"
  private static let entryBytes = 4 + Key.bytesMax
  /// The maximum number of entries in the file, which is many times the size of a batch of index changes.
  private static let entriesMax = 4096

  private let place: IndexLocation
  private let mount: String
  private let file: File
  private let state = Mutex(State())

  /// Creates the file, without a valid header yet. Returns nil if the mount has no recognizable identity, or if the
  /// file cannot be created.
  init?(in place: IndexLocation) {
    guard let mount = place.mountIdentity else { return nil }
    do { file = try place.directory.createFile(Self.name) } catch { return nil }
    (self.place, self.mount) = (place, mount)
  }

  /// Reads and removes the file that the previous process left. Returns nil if there is none, or if it does not certify
  /// the present index.
  static func recoverState(in place: IndexLocation) throws(SystemError) -> RecoveredState? {
    guard let file = try place.directory.openFile(name) else { return nil }
    // Remove the file first: if a damaged index crashes this process too, the next process starts a new index.
    _ = try place.directory.removeFile(name)
    let (status, bytes) = (try file.status(), try file.contents(bytesMax: entriesMax * entryBytes))
    guard let mount = place.mountIdentity, !place.isRestored(since: status),
      bytes.starts(with: try header(mount, place))
    else { return nil }
    let keys = stride(from: entryBytes, to: bytes.count, by: entryBytes).compactMap { start in
      var reader = ByteReader(Array(bytes[start...].prefix(entryBytes)))
      return try? Key(reader.bytes(max: Key.bytesMax))
    }
    var changedGroups: [Int] = []
    for (group, shard) in ValuePath.shards.enumerated() {
      let changedAt = try place.values.status(of: shard)?.changedAtNanoseconds ?? .max
      if changedAt > status.modifiedAtNanoseconds { changedGroups.append(group) }
    }
    return RecoveredState(keys: keys, changedGroups: changedGroups)
  }

  /// Returns the header, which identifies the mount and the map's file. The latter is needed because an earlier release
  /// replaces the map's file after a kill but leaves `changing` in place.
  private static func header(_ mount: String, _ place: IndexLocation) throws(SystemError) -> [UInt8] {
    let inode = try place.directory.status(of: OrderedMap.fileName)?.inode ?? 0
    let createdAt = place.directory.createdAtNanoseconds(of: OrderedMap.fileName)
    return Array("kvnode changing 2 \(mount) \(inode) \(createdAt)\n".utf8)
  }

  /// Records a key before its file changes, and returns the number of its entry. If the key cannot be recorded, removes
  /// `changing` and returns nil. Throws only if that removal fails, which would leave a file that lacks the key.
  func recordBeforeChange(_ key: Key) throws(SystemError) -> Int? {
    let entry = state.withLock { state -> Int? in
      guard !state.isAbandoned else { return nil }
      if let entry = state.free.popLast() { return entry }
      guard state.entryCount < Self.entriesMax else { return nil }
      state.entryCount += 1
      return state.entryCount - 1
    }
    var writer = ByteWriter()
    writer.write(key.bytes)
    if let entry, (try? write(writer.bytes, as: entry)) != nil { return entry }
    try abandon()
    return nil
  }

  /// Frees entries whose changes are in the index.
  func release(_ entries: [Int]) { state.withLock { $0.free += entries } }

  /// Writes a valid header, which certifies that the index has all changes except those of the keys in this file.
  func markValid() { setHeader(try? Self.header(mount, place)) }

  /// Invalidates the header, so that the next start does not trust the index.
  func markInvalid() { setHeader([0]) }

  private func setHeader(_ header: [UInt8]?) {
    if let header, !state.withLock({ $0.isAbandoned }), (try? write(header, as: 0)) != nil { return }
    // If the removal fails, the next change retries it.
    try? abandon()
  }

  /// Removes the file, and stops using it for the rest of this process's life.
  func abandon() throws(SystemError) {
    try state.withLock { state throws(SystemError) in
      state.isAbandoned = true
      guard !state.isRemoved else { return }
      _ = try place.directory.removeFile(Self.name)
      state.isRemoved = true
    }
  }

  private func write(_ bytes: [UInt8], as entry: Int) throws(SystemError) {
    try bytes.withBytes { bytes throws(SystemError) in try file.write(bytes, at: entry * Self.entryBytes) }
  }
}
