import KVCore
import KVHTTP
import KVLinux

/// A directory for backups as rsync names it: an absolute path, or `HOST:PATH`.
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

  /// Nil if it is on another host.
  var localPath: String? { description.hasPrefix("/") ? description : nil }

  /// A directory in it.
  subscript(name: some CustomStringConvertible) -> BackupPlace { BackupPlace(description: "\(self)\(name)/") }

  /// Fails if it is in one of these directories, which a backup copies and a restore replaces.
  func check(isOutside paths: [String]) throws(CommandError) {
    guard let names = localPath?.split(separator: "/") else { return }
    let existing = (0...names.count).reversed().lazy.compactMap {
      Process.resolvedPath("/" + names.prefix($0).joined(separator: "/"))
    }
    for path in paths.compactMap(Process.resolvedPath) where "\(existing.first ?? "")/".hasPrefix("\(path)/") {
      throw CommandError(.failure, "\(self) is inside \(path); keep backups elsewhere")
    }
  }
}
