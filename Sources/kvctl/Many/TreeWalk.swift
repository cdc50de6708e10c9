import KVLinux

/// Iterates over the files below a directory in the byte order of their paths, which is also the order of a key
/// listing.
struct TreeWalk {
  /// An entry that the walk has found.
  enum Item: Sendable {
    case file(TreePath)
    /// An entry that cannot be stored as a value, or cannot be read.
    case leftOut(TreePath, reason: String, isFailure: Bool)
  }

  private static let depthMax = 512

  private let root: TreeRoot
  /// The entries still to visit, as a stack with the deepest directory last. In each directory, the next entry is last.
  private var levels: [[PendingEntry]] = []

  /// A directory entry that is still to be visited.
  private struct PendingEntry {
    let path: TreePath
    let kind: Directory.Entry.Kind
  }

  init(_ root: TreeRoot) throws(CommandError) {
    self.root = root
    levels = [
      try CommandError.wrappingFileError(root.path) { () throws(SystemError) in try Self.level(root, TreePath([])) }
    ]
  }

  /// Returns the next item, or nil after the last.
  mutating func next() -> Item? {
    while var level = levels.popLast() {
      guard let entry = level.popLast() else { continue }
      levels.append(level)
      switch entry.kind {
      case .file:
        if let name = entry.path.names.last, TreePath.isPartial(name) {
          return .leftOut(entry.path, reason: "an incomplete download", isFailure: false)
        }
        return .file(entry.path)
      case .symbolicLink: return .leftOut(entry.path, reason: "a symbolic link", isFailure: false)
      case .other: return .leftOut(entry.path, reason: "neither a file nor a directory", isFailure: false)
      case .directory:
        guard entry.path.names.count < Self.depthMax else {
          return .leftOut(entry.path, reason: "nested too deep", isFailure: true)
        }
        do throws(SystemError) {
          levels.append(try Self.level(root, entry.path))
        } catch {
          return .leftOut(entry.path, reason: error.reason, isFailure: true)
        }
      }
    }
    return nil
  }

  private static func level(_ root: TreeRoot, _ path: TreePath) throws(SystemError) -> [PendingEntry] {
    let entries = try root.directory.descend(path.names).entries()
    // A directory sorts as if its name ended in a slash, as the keys of its files do.
    let sorted = entries.map { ($0, $0.name.bytes + ($0.kind == .directory ? [UInt8(ascii: "/")] : [])) }
      .sorted { $1.1.lexicographicallyPrecedes($0.1) }
    return sorted.map { PendingEntry(path: TreePath(path.names + [$0.0.name]), kind: $0.0.kind) }
  }
}

/// The open root directory of a tree, with its path for messages.
final class TreeRoot: Sendable {
  let path: String
  let directory: Directory

  init(_ path: String, making: Bool) throws(CommandError) {
    self.path = path
    directory = try CommandError.wrappingFileError(path) { () throws(SystemError) in
      try Directory(path: path, making: making)
    }
  }

  /// Returns `path` joined to the root's path, for messages.
  func name(of path: TreePath) -> String { self.path.hasSuffix("/") ? "\(self.path)\(path)" : "\(self.path)/\(path)" }

  /// Returns whether a regular file exists at the path that corresponds to `key`.
  func hasFile(at key: [UInt8]) -> Bool {
    guard case .success(let path) = TreePath.parse(key[...]), let name = path.names.last else { return false }
    return (try? directory.descend(path.names.dropLast()).status(of: name))?.isRegular == true
  }
}
