import KVCluster
import KVCore
import KVLinux

/// The files by which a host knows the disks of `Disks=`: `disk` on each of them, and `disks` in the data directory.
/// docs/internals/formats.md specifies them.
package enum DiskFiles {
  /// The store lies in a directory of this name, so that the mount point need not belong to the node.
  package static let storeName = "kvnode"

  private static let labelHeading = "kvnode disk 1"
  fileprivate static let tableHeading = Array("kvnode disks 1\n".utf8)
  private static let tableBytesMax = 1 << 20

  package static func storePath(on mountPoint: String) -> String { "\(mountPoint)/\(storeName)" }

  /// Looks at a file system, and changes nothing.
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
    else { throw SystemError.damaged(call: "read").naming([storeName, StoreName.label]) }
    let label = DiskLabel(name: lines[1], id: lines[2])
    return try store.status(of: StoreName.layout) == nil ? .labelled(label) : .store(label)
  }

  /// Whether a directory is a store, a labelled disk's directory, or the rest of either.
  package static func holdsStore(_ path: String) throws(SystemError) -> Bool {
    for name in [StoreName.format, StoreName.newFormat, StoreName.label]
    where try File.status(ofPath: "\(path)/\(name)") != nil {
      return true
    }
    return false
  }

  /// Makes a file system the disk of that name, durably.
  package static func label(_ mountPoint: String, as name: String) throws(SystemError) -> DiskLabel {
    let label = DiskLabel(name: name, id: StoreIdentifier.random().description)
    try Directory(path: mountPoint).makeAndOpen(storeName)
      .replaceFile(StoreName.label, by: StoreName.newLabel, Array("\(labelHeading)\n\(name)\n\(label.id)\n".utf8))
    try Directory(path: mountPoint).sync()
    return label
  }

  /// An empty table if there is none.
  package static func table(in root: borrowing Directory) throws(SystemError) -> DiskTable {
    guard let bytes = try root.contents(of: StoreName.disks, bytesMax: tableBytesMax) else { return DiskTable() }
    guard var reader = LayoutFile.body(of: bytes, after: tableHeading), let table = try? DiskTable(reading: &reader),
      (try? reader.end()) != nil
    else { throw SystemError.damaged(call: "read").naming([StoreName.disks]) }
    return table
  }
}

extension Store {
  /// Writes the table of the host's disks, durably, also if this disk is full.
  package func save(_ table: DiskTable) async throws(SystemError) {
    var writer = ByteWriter()
    table.write(to: &writer)
    let bytes = LayoutFile.framed(writer.bytes, after: DiskFiles.tableHeading)
    try await threads.perform { () throws(SystemError) in
      try dataDirectory.root.replaceFile(StoreName.disks, by: StoreName.newDisks, bytes, spareBytes: 16 << 10)
    }
  }
}
