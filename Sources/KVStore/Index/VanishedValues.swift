import KVCore
import KVHTTP
import KVLinux
import Synchronization

/// The file `vanished`, which lists the keys whose only copies have disappeared from this disk. The index forgets these
/// keys, so the file is the only record of the loss after a restart. The node reports a problem until the administrator
/// deletes the file.
package final class VanishedValues: Sendable {
  private static let countMax = 1000
  private static let fileBytesMax = countMax * (3 * Key.bytesMax + 1)

  private struct State {
    var unrecorded: [Key] = []
    /// The number of keys in the file; nil until the file has been read.
    var recordedCount: Int?
  }

  private let dataDirectory: DataDirectory
  private let features: StoreFeatures
  private let shownPath: String
  private let state = Mutex(State())
  /// Held while the file is brought up to date.
  private let fileLock = Mutex(())

  init(_ dataDirectory: DataDirectory, _ features: StoreFeatures, path: String) {
    (self.dataDirectory, self.features) = (dataDirectory, features)
    shownPath = PrintableText.escape(Array("\(path)/\(StoreName.vanished)".utf8))
  }

  package var problem: Problem? {
    let (unrecorded, recordedCount) = state.withLock { ($0.unrecorded, $0.recordedCount ?? 0) }
    let count = min(unrecorded.count + recordedCount, Self.countMax)
    guard count > 0 else { return nil }
    let values = Counted(count, "value has lost its file", "values have lost their files")
    // Name an unrecorded key directly, because the file may never be written on a full or failing disk.
    let keys =
      unrecorded.first.map { ", such as '\($0)'" } ?? ": upload again what \(shownPath) lists, then delete that list"
    return Problem(
      .valuesVanished, "\(count == Self.countMax ? "at least " : "")\(values)\(keys)", figures: ["count": count])
  }

  /// Queues a vanished key for `record`. Does nothing if values have several copies, because repair then restores the
  /// file.
  func add(_ key: Key) {
    if features.isReplicated { return }
    state.withLock { if $0.unrecorded.count < Self.countMax { $0.unrecorded.append(key) } }
  }

  /// Writes the queued keys to the file, and updates `problem` from the file. Returns false if that fails.
  @discardableResult
  package func record() -> Bool { fileLock.withLock { _ in (try? record(in: dataDirectory.root)) != nil } }

  /// Adds the queued keys to the file, or detects that the file was deleted. After an error, the keys stay queued for
  /// the next call.
  private func record(in root: borrowing Directory) throws(SystemError) {
    let (added, recordedCount) = state.withLock { ($0.unrecorded, $0.recordedCount) }
    if added.isEmpty, let recordedCount {
      guard recordedCount > 0, try root.status(of: StoreName.vanished) == nil else { return }
    }
    let recorded = try root.contents(of: StoreName.vanished, bytesMax: Self.fileBytesMax) ?? []
    var seen: Set<[UInt8]> = []
    let lines = (PercentLines.decode(recorded) + added.map(\.bytes))
      .filter { seen.insert($0).inserted }.prefix(Self.countMax)
    if !added.isEmpty {
      try root.replaceFile(StoreName.vanished, by: StoreName.newVanished, PercentLines.encode(lines))
    }
    state.withLock { ($0.unrecorded, $0.recordedCount) = (Array($0.unrecorded.dropFirst(added.count)), lines.count) }
  }
}
