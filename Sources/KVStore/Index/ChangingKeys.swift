import KVCore
import KVLinux
import Synchronization

/// The file `index/changing`: the keys whose files may be ahead of the index, for the start after a kill.
///
/// Neither it nor the index is synced. So it counts only in the same boot and mount, in which the kernel has kept all writes.
final class ChangingKeys: Sendable {
  /// What a killed process has left.
  struct Remains {
    let keys: [Key]
    /// The groups whose directories have changed after its last write to the file.
    let changedGroups: [Int]
  }

  private struct State {
    /// The entries that may be written over. The first entry of the file is its header.
    var free: [Int] = []
    var entryCount = 1
    var isAbandoned = false
    var isRemoved = false
  }

  static let name = "changing"
  private static let entryBytes = 4 + Key.bytesMax
  /// Many times a batch.
  private static let entriesMax = 4096

  private let place: IndexPlace
  private let mount: String
  private let file: File
  private let state = Mutex(State())

  /// Makes the file, which vouches for nothing yet. Nil if the mount cannot be recognized again, or there is no room.
  init?(in place: IndexPlace) {
    guard let mount = place.mountIdentity else { return nil }
    do { file = try place.directory.createFile(Self.name) } catch { return nil }
    (self.place, self.mount) = (place, mount)
  }

  /// Reads and removes the file of the last process. Nil if it does not vouch for the index.
  static func takeRemains(in place: IndexPlace) throws(SystemError) -> Remains? {
    guard let file = try place.directory.openFile(name) else { return nil }
    // If a damaged index ends this process too, the next one begins a new one.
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
    return Remains(keys: keys, changedGroups: changedGroups)
  }

  /// An earlier release replaces the map's file after a kill, and leaves this one alone.
  private static func header(_ mount: String, _ place: IndexPlace) throws(SystemError) -> [UInt8] {
    let inode = try place.directory.status(of: OrderedMap.fileName)?.inode ?? 0
    let createdAt = place.directory.createdAtNanoseconds(of: OrderedMap.fileName)
    return Array("kvnode changing 2 \(mount) \(inode) \(createdAt)\n".utf8)
  }

  /// Writes a key down before its file changes, and returns its entry. Fails only if a file that would lack the key stays.
  func announce(_ key: Key) throws(SystemError) -> Int? {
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

  /// Says that the index lacks no change but those of the keys in the file, up to now.
  func vouch() { setHeader(try? Self.header(mount, place)) }

  /// Takes that back.
  func withdraw() { setHeader([0]) }

  private func setHeader(_ header: [UInt8]?) {
    if let header, !state.withLock({ $0.isAbandoned }), (try? write(header, as: 0)) != nil { return }
    // The next change tries again.
    try? abandon()
  }

  /// Removes the file for the rest of this process's life.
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
