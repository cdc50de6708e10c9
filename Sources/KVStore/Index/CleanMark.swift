import KVCore
import KVLinux
import Synchronization

/// The file `index/clean`, which certifies that the index is synced and has all changes. The index is reused after a
/// power cut only if this file exists.
///
/// The file is written at a clean stop and while the store is idle. It is durably removed before the next change of a
/// value or of the map.
final class CleanMark: Sendable {
  /// The information in the mark that the previous process has left.
  struct RecoveredState {
    /// The groups whose directories have changed since the mark was written.
    let changedGroups: [Int]
    /// Whether the mark was written at a clean stop. False if the process was idle, and then crashed or lost power.
    let isOfStop: Bool
  }

  private struct State {
    var mayExist = false
    var begunCount = 0
    var endedCount = 0
  }

  private static let header = "kvnode index 4"
  private static let runningLine = "running"
  private static let bytesMax = 16 << 10

  private let place: IndexLocation
  /// Held while the file is written or removed, so that no change begins meanwhile.
  private let state = Mutex(State())

  init(in place: IndexLocation) { self.place = place }

  /// Reads and removes the mark of the previous process. Returns nil if there is none, or if the map has changed or a
  /// backup was restored since.
  func recoverState() throws(SystemError) -> RecoveredState? {
    guard let file = try place.directory.openFile(StoreName.cleanIndex) else { return nil }
    let (text, isRestored) = (try file.contents(bytesMax: Self.bytesMax), place.isRestored(since: try file.status()))
    try remove()
    let (found, expected) = (String(decoding: text, as: UTF8.self).split(separator: "\n"), try lines())
    guard !isRestored, found.count >= expected.count, found[0] == expected[0] else { return nil }
    return RecoveredState(
      changedGroups: ValuePath.shards.indices.filter { found[$0 + 1] != expected[$0 + 1] },
      isOfStop: found.count == expected.count)
  }

  /// Durably removes the mark, if it may exist. Call this before a value or the map changes, and call `endChange`
  /// afterwards unless this throws.
  func beginChange() throws(SystemError) {
    try state.withLock { state throws(SystemError) in
      if state.mayExist { try remove() }
      state.mayExist = false
      state.begunCount += 1
    }
  }

  func endChange() { state.withLock { $0.endedCount += 1 } }

  /// The number of changes so far; nil while a change is in progress, or if the mark was written after the last change.
  var unmarkedChangeCount: Int? {
    state.withLock { $0.mayExist || $0.begunCount > $0.endedCount ? nil : $0.begunCount }
  }

  /// Durably writes the mark for a map that was synced after `changeCount` changes. Does nothing if another change has
  /// begun since.
  func write(changeCount: Int, isStop: Bool) throws(SystemError) {
    let text = Array(try (lines() + (isStop ? [] : [Self.runningLine])).map { "\($0)\n" }.joined().utf8)
    try state.withLock { state throws(SystemError) in
      guard state.begunCount == changeCount else { return }
      state.mayExist = true
      let file = try place.directory.createFile(StoreName.cleanIndex)
      try text.withBytes { bytes throws(SystemError) in try file.write(bytes, at: 0) }
      try file.sync()
      try place.directory.sync()
    }
  }

  private func remove() throws(SystemError) {
    _ = try place.directory.removeFile(StoreName.cleanIndex)
    try place.directory.sync()
  }

  /// Returns the lines of the mark: the inode and change time of the map's file, and of each directory below `values/`.
  /// An operator who restores a backup over them or adds a file necessarily changes a line.
  private func lines() throws(SystemError) -> [String] {
    var lines = ["\(Self.header) \(try Self.statusFingerprint(of: OrderedMap.fileName, in: place.directory))"]
    for shard in ValuePath.shards { lines.append(try Self.statusFingerprint(of: shard, in: place.values)) }
    return lines
  }

  private static func statusFingerprint(of name: String, in directory: borrowing Directory) throws(SystemError)
    -> String
  {
    guard let status = try directory.status(of: name) else { return "none" }
    return "\(status.inode) \(status.changedAtNanoseconds)"
  }
}
