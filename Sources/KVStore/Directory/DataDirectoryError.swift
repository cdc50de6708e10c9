import KVLinux

/// An error from opening or reading a data directory. kvctl uses it to recognize a command that needs root.
package protocol DataDirectoryError: Error {
  /// Whether the file permissions denied this user access to the data directory.
  var isPermissionDenied: Bool { get }
}

extension StoreOpenError: DataDirectoryError {
  package var isPermissionDenied: Bool {
    if case .unusable(_, let error) = self { error.isPermissionDenied } else { false }
  }
}
