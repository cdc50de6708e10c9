import KVLinux

/// The file `alone` in the data directory, which records that the node has stored values while it belonged to no
/// cluster. A later process then knows that no other host is responsible for these values, whatever its peer list says.
extension Joining {
  private static let loneText = Array("kvnode alone 1\n".utf8)

  /// Returns whether the file `alone` exists.
  package func isMarkedAlone() throws(SystemError) -> Bool { try dataDirectory.root.status(of: StoreName.alone) != nil }

  /// Returns whether the file `alone` exists in a data directory that another process may be serving.
  package static func isMarkedAlone(dataDirectory path: String) -> Bool {
    (try? Directory(path: path).status(of: StoreName.alone)) != nil
  }

  /// Durably creates the file `alone`.
  package func markAlone() throws(SystemError) {
    try dataDirectory.root.replaceFile(StoreName.alone, by: StoreName.newAlone, Self.loneText)
  }

  /// Removes the file `alone`, once a layout makes other hosts responsible for keys too.
  package func unmarkAlone() throws(SystemError) { _ = try dataDirectory.root.removeFile(StoreName.alone) }
}
