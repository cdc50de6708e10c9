import KVCore
import KVLinux

/// Records the key of a file that was moved out of `values/`, because the file's new name may be truncated.
///
/// The key is normally an extended attribute of the file. If that cannot be set, the key is stored in a sidecar file
/// instead. This happens because ext4 has one block for all attributes of a file, a damaged file may accept no
/// attribute, and a version may be one file with two keys.
package enum MovedFileKeyRecord {
  private static let suffix = ".key"

  /// Returns whether a name is that of a sidecar file. The names of moved files end in a number, so they never match.
  package static func isSidecarFile(_ name: String) -> Bool { name.hasSuffix(suffix) }

  /// Records the key of a file that is about to be moved into `directory` as `newName`.
  static func write(
    _ key: Key, of name: String, in source: borrowing Directory, as newName: String, in directory: borrowing Directory
  ) throws(SystemError) {
    do throws(SystemError) {
      guard let file = try source.openFile(name) else { throw .absent(call: "openat") }
      let other = try file.attribute(StoreName.quarantinedKeyAttribute, bytesMax: Key.bytesMax)
      guard other ?? key.bytes == key.bytes else { throw .nameTaken(call: "fsetxattr") }
      try file.setAttribute(StoreName.quarantinedKeyAttribute, key.bytes)
    } catch {
      try writeFile(key, "\(newName)\(suffix)", in: directory)
    }
  }

  private static func writeFile(
    _ key: Key, _ name: String, in directory: borrowing Directory
  ) throws(SystemError) {
    _ = try directory.removeFile(name)
    let file = try directory.createFile(name, isReadableByAll: true)
    try key.bytes.withBytes { bytes throws(SystemError) in try file.write(bytes, at: 0) }
    try file.sync()
  }

  /// Returns the key of a moved file, or nil if none is recorded.
  package static func read(of name: String, in directory: borrowing Directory) throws(SystemError) -> Key? {
    var bytes = try directory.contents(of: "\(name)\(suffix)", bytesMax: Key.bytesMax + 1)
    if bytes == nil {
      bytes = try? directory.openFile(name)?.attribute(StoreName.quarantinedKeyAttribute, bytesMax: Key.bytesMax)
    }
    return bytes.flatMap { try? Key($0) }
  }

  /// Removes a moved file's sidecar file, if there is one. Call this before removing the moved file itself.
  static func remove(of name: String, in directory: borrowing Directory) throws(SystemError) {
    _ = try directory.removeFile("\(name)\(suffix)")
  }
}
