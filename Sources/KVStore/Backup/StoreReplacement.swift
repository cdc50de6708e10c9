import KVCluster
import KVCore
import KVLinux

/// A locked data directory whose contents `kvctl restore` is replacing or `kvctl reset` is erasing. Between `begin` and
/// `finish`, nodes of every release refuse to open the directory.
package final class StoreReplacement {
  /// The file that must not be copied with the others: `finish` writes it.
  package static let formatFileName = StoreName.format
  /// The directories of a store, apart from snapshots. Any other directory belongs to the administrator and is left in
  /// place.
  package static let directoryNames = [
    StoreName.values, StoreName.staging, StoreName.quarantine, StoreName.aside, StoreName.joining, StoreName.refused,
    StoreName.cache, StoreName.packing, StoreName.index,
  ]
  /// The content of the `format` file during a restore. A node that refuses the directory quotes this text in its
  /// error.
  private static let unfinishedFormat = Array("half restored: run kvctl restore again\n".utf8)

  private let root: Directory

  /// Locks the directory, and creates it if it is missing. Throws `locked` if a node is using it.
  package init(path: String) throws(SystemError) {
    let root = try Directory(path: path, making: true)
    guard try root.lock() else { throw .locked }
    self.root = root
  }

  package static func isUnfinished(_ root: borrowing Directory) throws(SystemError) -> Bool {
    if try root.names() == [StoreName.newFormat] { return true }
    return try root.contents(of: StoreName.format, bytesMax: unfinishedFormat.count + 1) == unfinishedFormat
  }

  /// Returns the names in a data directory that belong to the store: all files, and the directories in
  /// `directoryNames`.
  package static func storeEntryNames(in root: borrowing Directory) throws(SystemError) -> [String] {
    var names: [String] = []
    for name in try root.names() {
      let isFile = try root.status(of: name)?.isDirectory == false
      if isFile || directoryNames.contains(name) { names.append(name) }
    }
    return names
  }

  /// Marks the directory as half restored, so that nodes refuse it, and removes the index, the cache and all snapshots.
  package func begin() throws(SystemError) {
    // On a full disk, the next step needs free space. The index and the cache can be rebuilt.
    for name in [StoreName.index, StoreName.cache] { try Snapshot.remove(name, in: root) }
    try write(format: Self.unfinishedFormat)
    for name in try root.names() where Snapshot.isSnapshot(name) { try Snapshot.remove(name, in: root) }
  }

  /// Makes the copied files durable, and then writes the `format` file, which makes the directory a usable store again.
  package func finish(format: [UInt8]) throws(SystemError) {
    try root.syncFileSystem()
    try write(format: format)
  }

  /// Durably erases the store. `kvctl reset` calls this instead of `finish`.
  package func erase() throws(SystemError) {
    for name in try Self.storeEntryNames(in: root) where name != StoreName.format {
      try Snapshot.remove(name, in: root)
    }
    try root.syncFileSystem()
    _ = try root.removeFile(StoreName.format)
    try root.sync()
  }

  private func write(format: [UInt8]) throws(SystemError) {
    _ = try root.removeFile(StoreName.newFormat)
    try root.createFile(StoreName.newFormat).give(toOwnerOf: root)
    try root.replaceFile(StoreName.format, by: StoreName.newFormat, format)
  }

  /// Clears the record of a node's stores in its state directory, which confirms that the stores were changed on
  /// purpose.
  package static func clearStoreRecords(inStateDirectory state: borrowing Directory) throws(SystemError) {
    _ = try state.removeFile(HostStoreRecord.markerName)
    for name in try state.names() where name.hasPrefix("disk-") { try Snapshot.remove(name, in: state) }
    try state.sync()
  }
}
