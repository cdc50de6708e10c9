import KVCluster
import KVCore
import KVLinux

/// A data directory while `kvctl restore` replaces its contents, or `kvctl reset` erases them. No node of any release opens it before `finish`.
package final class StoreReplacement {
  /// The file that must not be copied with the others: `finish` writes it.
  package static let lastName = StoreName.format
  /// The directories of a store, apart from snapshots. Any other is the administrator's, and stays.
  package static let directoryNames = [
    StoreName.values, StoreName.staging, StoreName.quarantine, StoreName.aside, StoreName.joining, StoreName.refused,
    StoreName.cache, StoreName.packing, StoreName.index,
  ]
  /// A node that refuses the directory quotes this.
  private static let unfinishedFormat = Array("half restored: run kvctl restore again\n".utf8)

  private let root: Directory

  /// Locks the directory, and makes it if it is missing. Fails with `locked` if a node uses it.
  package init(path: String) throws(SystemError) {
    let root = try Directory(path: path, making: true)
    guard try root.lock() else { throw .locked }
    self.root = root
  }

  package static func isUnfinished(_ root: borrowing Directory) throws(SystemError) -> Bool {
    if try root.names() == [StoreName.newFormat] { return true }
    return try root.contents(of: StoreName.format, bytesMax: unfinishedFormat.count + 1) == unfinishedFormat
  }

  /// The names in a data directory that belong to its store.
  package static func ownNames(in root: borrowing Directory) throws(SystemError) -> [String] {
    var names: [String] = []
    for name in try root.names() {
      let isFile = try root.status(of: name)?.isDirectory == false
      if isFile || directoryNames.contains(name) { names.append(name) }
    }
    return names
  }

  /// Makes nodes refuse the directory.
  package func begin() throws(SystemError) {
    // A full disk needs room for the next step. A node can do without these.
    for name in [StoreName.index, StoreName.cache] { try Snapshot.remove(name, in: root) }
    try write(format: Self.unfinishedFormat)
    for name in try root.names() where Snapshot.isSnapshot(name) { try Snapshot.remove(name, in: root) }
  }

  /// Makes all that was copied durable, and then a store.
  package func finish(format: [UInt8]) throws(SystemError) {
    try root.syncFileSystem()
    try write(format: format)
  }

  /// Leaves it empty instead.
  package func empty() throws(SystemError) {
    for name in try Self.ownNames(in: root) where name != StoreName.format { try Snapshot.remove(name, in: root) }
    try root.syncFileSystem()
    _ = try root.removeFile(StoreName.format)
    try root.sync()
  }

  private func write(format: [UInt8]) throws(SystemError) {
    _ = try root.removeFile(StoreName.newFormat)
    try root.createFile(StoreName.newFormat).give(toOwnerOf: root)
    try root.replaceFile(StoreName.format, by: StoreName.newFormat, format)
  }

  /// Confirms in a node's state directory that all its stores have changed on purpose.
  package static func confirm(inStateDirectory state: borrowing Directory) throws(SystemError) {
    _ = try state.removeFile(StoreMemory.markerName)
    for name in try state.names() where name.hasPrefix("disk-") { try Snapshot.remove(name, in: state) }
    try state.sync()
  }
}
