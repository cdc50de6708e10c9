// The linked sources of kvctl name these two declarations, whose own files would bring in the store and all system
// calls. The manifest's parser uses neither.

protocol DataDirectoryError: Error {
  var isPermissionDenied: Bool { get }
}

enum ConfigurationFiles {
  static let revisionOpening = "# Revision "
}
