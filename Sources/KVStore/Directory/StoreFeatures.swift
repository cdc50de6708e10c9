import KVCore
import KVLinux
import Synchronization

/// Says whether a store may have replicated values, versions and compressed files, and which levels it has recorded.
package final class StoreFeatures: Sendable {
  private let dataDirectory: DataDirectory
  private let allowsVersions: Atomic<Bool>
  private let recordedLevels: Mutex<LevelRecord>
  private let replicatedFlag = Atomic(false)
  private let packedFlag = Atomic(false)

  init(_ dataDirectory: DataDirectory) throws(SystemError) {
    self.dataDirectory = dataDirectory
    let format = try StoreFormat(in: dataDirectory.root)
    allowsVersions = Atomic(format.files == .versions)
    recordedLevels = Mutex(format.levels)
  }

  /// Whether the layout gives each value several copies.
  package var isReplicated: Bool {
    get { replicatedFlag.load(ordering: .relaxed) }
    set { replicatedFlag.store(newValue, ordering: .relaxed) }
  }

  /// Whether the format allowed compressed files when the values were last counted. Only the usage counts rely on this
  /// flag.
  var mayHaveCompressedFiles: Bool {
    get { packedFlag.load(ordering: .relaxed) }
    set { packedFlag.store(newValue, ordering: .relaxed) }
  }

  /// Durably raises the store's format to allow versions.
  package func allowVersions() throws(SystemError) {
    if mayHaveVersions { return }
    try StoreFormat.raise(in: dataDirectory.root, files: .versions) { format throws(SystemError) in
      // Several votes may have waited for the lock.
      if mayHaveVersions { return }
      try write(format)
      allowsVersions.store(true, ordering: .releasing)
    }
  }

  /// Whether the store's format allows versions. Once true, it stays true.
  package var mayHaveVersions: Bool { allowsVersions.load(ordering: .acquiring) }

  /// The levels that are durable in the store's format.
  package var levels: LevelRecord { recordedLevels.withLock { $0 } }

  /// Durably raises the levels in the store's format. Releases of a lower level then refuse the store. Throws
  /// `locked` while `kvctl compress` runs on a store that lacks the level.
  package func record(_ levels: LevelRecord) throws(SystemError) {
    if self.levels.merged(with: levels) == self.levels { return }
    // A compression that the previous release has begun would overwrite a format that it does not know.
    let packing = self.levels.store < levels.store ? try dataDirectory.root.directory(StoreName.packing) : nil
    guard try packing?.lock() ?? true else { throw .locked }
    try StoreFormat.raise(in: dataDirectory.root, levels: levels, write: write)
    _ = consume packing
    recordedLevels.withLock { $0 = $0.merged(with: levels) }
  }

  private func write(_ format: StoreFormat) throws(SystemError) {
    try dataDirectory.root.replaceFile(StoreName.format, by: StoreName.newFormat, format.bytes)
  }
}
