import KVLinux

/// The file `alone` in the data directory, which records that the node has stored values while it belonged to no
/// cluster. A later process then knows that no other host is responsible for these values, whatever its peer list says.
extension Joining {
  private static let standaloneMarkerContents = Array("kvnode alone 1\n".utf8)

  /// Returns whether the file `alone` exists.
  package func isMarkedStandalone() throws(SystemError) -> Bool {
    try dataDirectory.root.status(of: StoreName.standaloneMarker) != nil
  }

  /// Returns whether the file `alone` exists in a data directory that another process may be serving.
  package static func isMarkedStandalone(dataDirectory path: String) -> Bool {
    (try? Directory(path: path).status(of: StoreName.standaloneMarker)) != nil
  }

  /// Durably creates the file `alone`.
  package func markStandalone() throws(SystemError) {
    try dataDirectory.root.replaceFile(
      StoreName.standaloneMarker, by: StoreName.newStandaloneMarker, Self.standaloneMarkerContents)
  }

  /// Removes the file `alone`, once a layout makes other hosts responsible for keys too.
  package func unmarkStandalone() throws(SystemError) {
    _ = try dataDirectory.root.removeFile(StoreName.standaloneMarker)
  }
}
