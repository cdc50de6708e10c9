import KVCore
import KVLinux

/// The key of a file that was moved out of `values/`, where its name may be cut.
///
/// It is an attribute of the file. ext4 has one block for all attributes of a file, a damaged file may take none, and a version
/// may be one file under two keys: then the key is the content of a second file beside it.
package enum MovedKey {
  private static let suffix = ".key"

  /// Whether a name is that of such a second file. Moved files end in a number.
  package static func isOwnFile(_ name: String) -> Bool { name.hasSuffix(suffix) }

  /// Notes the key of a file that is about to be moved to another directory, under another name there.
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

  /// The key of a moved file; nil if it has none.
  package static func read(of name: String, in directory: borrowing Directory) throws(SystemError) -> Key? {
    var bytes = try directory.contents(of: "\(name)\(suffix)", bytesMax: Key.bytesMax + 1)
    if bytes == nil {
      bytes = try? directory.openFile(name)?.attribute(StoreName.quarantinedKeyAttribute, bytesMax: Key.bytesMax)
    }
    return bytes.flatMap { try? Key($0) }
  }

  /// Removes the second file of a moved file, if there is one: to be called before the moved file is removed.
  static func remove(of name: String, in directory: borrowing Directory) throws(SystemError) {
    _ = try directory.removeFile("\(name)\(suffix)")
  }
}
