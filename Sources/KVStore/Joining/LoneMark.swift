import KVLinux

/// The file `alone` in the data directory: it says that the node has stored values while it served on its own. A later
/// process knows by it that no other host answers for any of them, whatever its peer list says.
extension Joining {
  private static let loneText = Array("kvnode alone 1\n".utf8)

  /// Whether the mark is there.
  package func isMarkedAlone() throws(SystemError) -> Bool { try dataDirectory.root.status(of: StoreName.alone) != nil }

  /// The same for a data directory that another process may be serving.
  package static func isMarkedAlone(dataDirectory path: String) -> Bool {
    (try? Directory(path: path).status(of: StoreName.alone)) != nil
  }

  /// Makes the mark, durably.
  package func markAlone() throws(SystemError) {
    try dataDirectory.root.replaceFile(StoreName.alone, by: StoreName.newAlone, Self.loneText)
  }

  /// Removes the mark: by the layout, other hosts answer for keys too.
  package func unmarkAlone() throws(SystemError) { _ = try dataDirectory.root.removeFile(StoreName.alone) }
}
