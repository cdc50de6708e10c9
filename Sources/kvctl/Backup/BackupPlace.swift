import KVCore
import KVHTTP
import KVLinux

/// The location of a backup directory in rsync's notation: an absolute path, or `HOST:PATH`.
struct BackupPlace: Sendable, CustomStringConvertible {
  let description: String

  private init(description: String) { self.description = description }

  init(parsing text: String) throws(CommandError) {
    // rsync would expand a pattern on the other host.
    guard !text.isEmpty, !text.hasPrefix("-"), !text.hasPrefix(":"), text.utf8.count <= 2048,
      !text.utf8.contains(where: { $0 < 0x20 || "*?\\".utf8.contains($0) }),
      text.split(separator: ":", omittingEmptySubsequences: false).last?.contains("[") != true, !text.contains("://")
    else {
      throw CommandError(
        .usage, "'\(PrintableText.escape(Array(text.utf8)))': expected a directory or HOST:PATH, without wildcards")
    }
    let isComplete = text.hasPrefix("/") || text.prefix { $0 != "/" }.contains(":")
    guard let start = isComplete ? "" : Process.resolvedPath(".").map({ "\($0)/" }) else {
      throw CommandError(.failure, "the current directory is gone; name an absolute path")
    }
    description = start + text + (text.hasSuffix(":") ? "./" : text.hasSuffix("/") ? "" : "/")
  }

  /// The directory's path, or nil if it is on another host.
  var localPath: String? { description.hasPrefix("/") ? description : nil }

  /// The parts of `HOST:PATH`, for a directory that rsync reaches through ssh. Nil for a local one, and for
  /// `HOST::MODULE`.
  var remote: (login: String, path: String)? {
    // An IPv6 address is enclosed in brackets.
    let host = description.prefix { $0 != "/" }
    let start = host.lastIndex(of: "]") ?? host.startIndex
    guard let colon = host[start...].firstIndex(of: ":"), !description[colon...].hasPrefix("::") else { return nil }
    return (description[..<colon].filter { !"[]".contains($0) }, String(description[colon...].dropFirst()))
  }

  /// The subdirectory called `name`.
  subscript(name: some CustomStringConvertible) -> BackupPlace { BackupPlace(description: "\(self)\(name)/") }

  /// Fails if this location is inside one of `paths`, the directories that a backup copies and a restore replaces.
  func check(isOutside paths: [String]) throws(CommandError) {
    guard let existing = nearestExistingPath else { return }
    for path in paths.compactMap(Process.resolvedPath) where "\(existing)/".hasPrefix("\(path)/") {
      throw CommandError(.failure, "\(self) is inside \(path); keep backups elsewhere")
    }
  }

  /// Returns the first of `paths` that is on the same file system as this location, and so would be lost together with
  /// the backup.
  func firstOnSameFileSystem(among paths: [String]) throws(CommandError) -> String? {
    guard let existing = nearestExistingPath else { return nil }
    let mounts = try CommandError.wrappingFileError("the list of mounts") { () throws(SystemError) in try MountTable() }
    let device = mounts.mount(holding: existing)?.device
    return paths.first { Process.resolvedPath($0).flatMap(mounts.mount(holding:))?.device == device }
  }

  /// The directory or its nearest ancestor that exists, without symbolic links. Nil if it is on another host.
  private var nearestExistingPath: String? {
    guard let names = localPath?.split(separator: "/") else { return nil }
    return (0...names.count).reversed().lazy.compactMap {
      Process.resolvedPath("/" + names.prefix($0).joined(separator: "/"))
    }.first
  }
}
