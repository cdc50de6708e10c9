import KVCore
import KVHTTP
import KVLinux

/// The files and directories below `values/` that could not be read for the index: their number, and the paths of the
/// first few.
package struct UnreadableFiles: Equatable, Sendable {
  /// One unreadable file or directory.
  package struct Entry: Equatable, Sendable {
    /// The components of the path, relative to the data directory.
    package let path: [String]
    package let error: SystemError

    /// The path and the reason.
    var description: String { "\(PrintableText.escape(Array(path.joined(separator: "/").utf8))) (\(error))" }
  }

  private static let reportedEntriesMax = 5

  /// The first `reportedEntriesMax` unreadable entries.
  package private(set) var named: [Entry] = []
  package private(set) var count = 0
  /// Whether a directory is unreadable, so that the keys in it are unknown. The key of an unreadable file is still
  /// known from its name.
  package private(set) var hidesKeys = false

  package init() {}

  mutating func add(_ path: [String], _ error: SystemError, hidesKeys: Bool) {
    count += 1
    self.hidesKeys = self.hidesKeys || hidesKeys
    if named.count < Self.reportedEntriesMax { named.append(Entry(path: path, error: error)) }
  }

  mutating func add(_ others: UnreadableFiles) {
    count += others.count
    hidesKeys = hidesKeys || others.hidesKeys
    named += others.named.prefix(Self.reportedEntriesMax - named.count)
  }

  /// The message for the administrator; nil if everything was readable.
  package var text: String? {
    guard count > 0 else { return nil }
    let names = named.map(\.description).joined(separator: ", ")
    let rest = count > named.count ? " and \(count - named.count) more" : ""
    let effect = hidesKeys ? "; listings lack the keys in the directories" : ""
    return
      "\(Counted(count, "file or directory", "files or directories")) of values cannot be read: \(names)\(rest)\(effect)"
  }
}

extension Indexer {
  /// Returns whether one of the named files and directories has become readable or is gone.
  func hasAnyBecomeReadable(_ files: UnreadableFiles) -> Bool {
    files.named.contains { entry in
      do throws(SystemError) {
        try checkReadable(entry.path.dropFirst())
        return true
      } catch {
        return false
      }
    }
  }

  private func checkReadable(_ names: ArraySlice<String>) throws(SystemError) {
    guard names.count > 1, let name = names.last, !name.hasSuffix("+") else {
      _ = try dataDirectory.directory(at: names)?.names()
      return
    }
    guard let place = try dataDirectory.directory(at: names.dropLast()), let file = try place.openFile(name) else {
      return
    }
    _ = try ValueAttribute.read(file)
    _ = try ValueFields.read(file)
  }
}
