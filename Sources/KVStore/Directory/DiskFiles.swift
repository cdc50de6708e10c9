import KVCluster
import KVCore
import KVLinux

/// The files by which a host identifies the disks of `Disks=`: the label `disk` on each disk, and the table `disks` in
/// the data directory. docs/internals/formats.md specifies them.
package enum DiskFiles {
  /// The name of the store's directory below a mount point. Using a subdirectory means that the node need not own the
  /// mount point.
  package static let storeName = "kvnode"

  private static let labelHeading = "kvnode disk 1"
  fileprivate static let tableHeading = Array("kvnode disks 1\n".utf8)
  private static let tableBytesMax = 1 << 20

  package static func storePath(on mountPoint: String) -> String { "\(mountPoint)/\(storeName)" }

  /// Returns what the file system at a mount point contains, without changing anything.
  package static func content(of mountPoint: String) throws(SystemError) -> DiskContent {
    let root = try Directory(path: mountPoint)
    let hasOthers = try root.names().contains { $0 != storeName && $0 != "lost+found" }
    guard let store = try root.directory(storeName) else { return hasOthers ? .otherFiles : .empty }
    guard let bytes = try store.contents(of: StoreName.label, bytesMax: 256) else {
      return try store.names().contains { $0 != StoreName.newLabel } || hasOthers ? .otherFiles : .empty
    }
    let lines = String(decoding: bytes, as: UTF8.self).split(separator: "\n").map(String.init)
    guard lines.count == 3, lines[0] == labelHeading, MemberName.isValid(lines[1]), MemberName.disk(of: lines[1]) > 0,
      StoreIdentifier(lines[2].utf8) != nil
    else { throw SystemError.damaged(call: "read").addingPath([storeName, StoreName.label]) }
    let label = DiskLabel(name: lines[1], id: lines[2])
    return try store.status(of: StoreName.layout) == nil ? .labelled(label) : .store(label)
  }

  /// Returns whether a directory is a store or a labelled disk's directory, or holds the remains of either.
  package static func holdsStore(_ path: String) throws(SystemError) -> Bool {
    for name in [StoreName.format, StoreName.newFormat, StoreName.label]
    where try File.status(ofPath: "\(path)/\(name)") != nil {
      return true
    }
    return false
  }

  /// Durably labels a file system as the disk with the given name, and returns the new label.
  package static func label(_ mountPoint: String, as name: String) throws(SystemError) -> DiskLabel {
    let label = DiskLabel(name: name, id: StoreIdentifier.random().description)
    try Directory(path: mountPoint).makeAndOpen(storeName)
      .replaceFile(StoreName.label, by: StoreName.newLabel, Array("\(labelHeading)\n\(name)\n\(label.id)\n".utf8))
    try Directory(path: mountPoint).sync()
    return label
  }

  /// Reads the table of the host's disks. Returns an empty table if the file does not exist.
  package static func table(in root: borrowing Directory) throws(SystemError) -> DiskTable {
    guard let bytes = try root.contents(of: StoreName.disks, bytesMax: tableBytesMax) else { return DiskTable() }
    guard var reader = LayoutFile.body(of: bytes, after: tableHeading), let table = try? DiskTable(reading: &reader),
      (try? reader.end()) != nil
    else { throw SystemError.damaged(call: "read").addingPath([StoreName.disks]) }
    return table
  }
}

extension Store {
  /// Durably writes the table of the host's disks. This works even if the data directory's disk is full.
  package func save(_ table: DiskTable) async throws(SystemError) {
    var writer = ByteWriter()
    table.write(to: &writer)
    let bytes = LayoutFile.framed(writer.bytes, after: DiskFiles.tableHeading)
    try await threads.perform { () throws(SystemError) in
      try dataDirectory.root.replaceFile(StoreName.disks, by: StoreName.newDisks, bytes, spareBytes: 16 << 10)
    }
  }
}
