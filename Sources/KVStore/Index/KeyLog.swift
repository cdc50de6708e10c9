import KVCore
import KVLinux
import Synchronization

/// The files `index/keys/<xx>`, one log for each group, which list the keys whose only copies are on this disk. Unlike
/// the map, the logs survive any power cut, so they reveal which files `fsck` has removed afterwards.
///
/// A key is added after its value is durable, and is durably removed before its value is. A log may therefore lack
/// keys, but it never lists a key that the node has deleted.
final class KeyLog: Sendable {
  private static let directoryName = "keys"
  private static let bytesMax = 256 << 20
  /// The number of bytes by which a log may exceed twice its compacted size before it is compacted again.
  private static let slackBytes = 16 << 10
  private static let postponedCountMax = 1 << 16

  /// The first byte of a log entry: `+` or `-`.
  private enum Entry: UInt8 {
    case added = 0x2b
    case removed = 0x2d
  }

  /// The size of a group's log after its last compaction. The lock is also held while the log is read or changed.
  private final class Group: Sendable { let compactedBytes = Mutex(0) }

  private let directory: Directory
  private let groups = ValuePath.shards.map { _ in Group() }
  private let syncsInOrder: Bool
  private let postponed = Mutex<(keys: Set<Key>, groups: Set<Int>)>(([], []))

  init(in place: IndexLocation, syncsInOrder: Bool) throws(SystemError) {
    directory = try place.directory.makeAndOpen(Self.directoryName)
    self.syncsInOrder = syncsInOrder
    // A backup may have copied a log and its values at different times.
    for (group, name) in ValuePath.shards.enumerated() {
      if let status = try directory.status(of: name), place.isRestored(since: status) { discard(group) }
    }
  }

  /// Returns the keys in a group's log, or an empty set if the log cannot be read.
  func keys(of group: Int) -> Set<Key> { groups[group].compactedBytes.withLock { _ in (try? replay(group)) ?? [] } }

  /// Queues a key to be added later. If the queue is full, marks the key's whole group as incomplete instead.
  func postpone(_ key: Key) {
    postponed.withLock {
      if $0.keys.count < Self.postponedCountMax { $0.keys.insert(key) } else { $0.groups.insert(key.slot.group) }
    }
  }

  /// Marks groups whose logs may lack any of their keys.
  func postpone(groups: [Int]) { postponed.withLock { $0.groups.formUnion(groups) } }

  func takePostponedKeys() -> Set<Key> { postponed.withLock { exchange(&$0.keys, with: []) } }

  func takePostponedGroups() -> Set<Int> { postponed.withLock { exchange(&$0.groups, with: []) } }

  /// Adds a key to its group's log, without a sync. The caller must hold the key's lock.
  func add(_ key: Key) {
    let group = key.slot.group
    groups[group].compactedBytes.withLock { _ in
      do throws(SystemError) { _ = try append(.added, key) } catch { postpone(groups: [group]) }
    }
  }

  /// Removes a key from its group's log, so that the entry is durable no later than the removal of the value. The
  /// caller must hold the key's lock.
  func remove(_ key: Key) {
    change(key.slot.group) { _, _ throws(SystemError) in
      let file = try append(.removed, key)
      if syncsInOrder { try file.writeOut() } else { try file.sync() }
    }
  }

  /// Durably removes a group's log, and marks the group as incomplete.
  func discard(_ group: Int) { change(group) { _, _ throws(SystemError) in try removeFile(of: group) } }

  /// Compacts a group's log if it has doubled in size since its last compaction.
  func compactIfDue(_ group: Int) {
    change(group) { byteCount, compactedBytes throws(SystemError) in
      guard byteCount > 2 * compactedBytes + Self.slackBytes else { return }
      let bytes = try replay(group).flatMap { Self.line(.added, $0) }
      if bytes.count < byteCount { try directory.replaceFile(ValuePath.shards[group], by: "\(group).new", bytes) }
      compactedBytes = bytes.count
    }
  }

  /// Changes a group's log, if it exists. If the change fails, the log is removed, because a full or failing disk must
  /// still be able to delete values.
  private func change(_ group: Int, _ edit: (_ byteCount: Int, _ compactedBytes: inout Int) throws(SystemError) -> Void)
  {
    groups[group].compactedBytes.withLock { compactedBytes in
      do throws(SystemError) {
        if let status = try directory.status(of: ValuePath.shards[group]) {
          try edit(status.byteCount, &compactedBytes)
        }
      } catch {
        try? removeFile(of: group)
      }
    }
  }

  private func removeFile(of group: Int) throws(SystemError) {
    postpone(groups: [group])
    _ = try directory.removeFile(ValuePath.shards[group])
    try directory.sync()
  }

  private func append(_ entry: Entry, _ key: Key) throws(SystemError) -> File {
    let file = try directory.openOrCreateFile(ValuePath.shards[key.slot.group])
    let offset = try file.status().byteCount
    try Self.line(entry, key).withBytes { bytes throws(SystemError) in try file.write(bytes, at: offset) }
    return file
  }

  /// Encodes a log entry. The line has a newline at both ends, so that a torn write of a neighbouring line does not
  /// corrupt it.
  private static func line(_ entry: Entry, _ key: Key) -> [UInt8] {
    [PercentLines.newline]
      + PercentLines.encode([IndexEntryChecksum.appendingChecksum([entry.rawValue] + key.bytes, name: [])])
  }

  private func replay(_ group: Int) throws(SystemError) -> Set<Key> {
    let bytes = try directory.contents(of: ValuePath.shards[group], bytesMax: Self.bytesMax) ?? []
    guard bytes.count < Self.bytesMax else { throw IndexEntryChecksum.mismatchError }
    var keys: Set<Key> = []
    for line in PercentLines.decode(bytes) {
      guard let entry = try? IndexEntryChecksum.verifiedContent(line, name: []), let key = try? Key(entry.dropFirst())
      else { continue }
      if entry[0] == Entry.added.rawValue { keys.insert(key) } else { keys.remove(key) }
    }
    return keys
  }
}
