import KVCore
import KVLinux
import Synchronization

/// The files `index/keys/<xx>`: which keys have their only copies on this disk. Unlike the map they outlive any power cut, and so show
/// what `fsck` has removed afterwards.
///
/// A key is added after its value is durable, and removed durably before its value. So a log may lack keys, but has none too many.
final class KeyLog: Sendable {
  private static let directoryName = "keys"
  private static let bytesMax = 256 << 20
  /// By how much a log may outgrow twice its compacted size.
  private static let slackBytes = 16 << 10
  private static let postponedCountMax = 1 << 16

  private enum Entry: UInt8 {
    case added = 0x2b
    case removed = 0x2d
  }

  /// Its lock is held while the group's file is read or changed.
  private final class Group: Sendable { let compactedBytes = Mutex(0) }

  private let directory: Directory
  private let groups = ValuePath.shards.map { _ in Group() }
  private let syncsInOrder: Bool
  private let postponed = Mutex<(keys: Set<Key>, groups: Set<Int>)>(([], []))

  init(in place: IndexPlace, syncsInOrder: Bool) throws(SystemError) {
    directory = try place.directory.makeAndOpen(Self.directoryName)
    self.syncsInOrder = syncsInOrder
    // A backup may have copied a log and its values at different times.
    for (group, name) in ValuePath.shards.enumerated() {
      if let status = try directory.status(of: name), place.isRestored(since: status) { discard(group) }
    }
  }

  /// Empty if the log cannot be read.
  func keys(of group: Int) -> Set<Key> { groups[group].compactedBytes.withLock { _ in (try? replay(group)) ?? [] } }

  /// Notes a key that is to be added.
  func postpone(_ key: Key) {
    postponed.withLock {
      if $0.keys.count < Self.postponedCountMax { $0.keys.insert(key) } else { $0.groups.insert(key.slot.group) }
    }
  }

  /// Notes groups whose logs may lack any of their keys.
  func postpone(groups: [Int]) { postponed.withLock { $0.groups.formUnion(groups) } }

  func takePostponedKeys() -> Set<Key> { postponed.withLock { exchange(&$0.keys, with: []) } }

  func takePostponedGroups() -> Set<Int> { postponed.withLock { exchange(&$0.groups, with: []) } }

  /// The caller holds the key's lock.
  func add(_ key: Key) {
    let group = key.slot.group
    groups[group].compactedBytes.withLock { _ in
      do throws(SystemError) { _ = try append(.added, key) } catch { postpone(groups: [group]) }
    }
  }

  /// The caller holds the key's lock.
  func remove(_ key: Key) {
    change(key.slot.group) { _, _ throws(SystemError) in
      let file = try append(.removed, key)
      if syncsInOrder { try file.writeOut() } else { try file.sync() }
    }
  }

  /// Forgets a group, durably.
  func discard(_ group: Int) { change(group) { _, _ throws(SystemError) in try removeFile(of: group) } }

  /// Rewrites a log that has doubled.
  func compactIfDue(_ group: Int) {
    change(group) { byteCount, compactedBytes throws(SystemError) in
      guard byteCount > 2 * compactedBytes + Self.slackBytes else { return }
      let bytes = try replay(group).flatMap { Self.line(.added, $0) }
      if bytes.count < byteCount { try directory.replaceFile(ValuePath.shards[group], by: "\(group).new", bytes) }
      compactedBytes = bytes.count
    }
  }

  /// Changes a group's log if it has one. A log that fails is dropped, since a full or failing disk must still delete values.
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

  /// It has a newline at both ends, so that a torn neighbour does not spoil it.
  private static func line(_ entry: Entry, _ key: Key) -> [UInt8] {
    [PercentLines.newline] + PercentLines.encode([IndexSeal.sealed([entry.rawValue] + key.bytes, name: [])])
  }

  private func replay(_ group: Int) throws(SystemError) -> Set<Key> {
    let bytes = try directory.contents(of: ValuePath.shards[group], bytesMax: Self.bytesMax) ?? []
    guard bytes.count < Self.bytesMax else { throw IndexSeal.damage }
    var keys: Set<Key> = []
    for line in PercentLines.decode(bytes) {
      guard let entry = try? IndexSeal.opened(line, name: []), let key = try? Key(entry.dropFirst()) else { continue }
      if entry[0] == Entry.added.rawValue { keys.insert(key) } else { keys.remove(key) }
    }
    return keys
  }
}
