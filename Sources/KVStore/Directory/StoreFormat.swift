import KVCore
import KVHTTP
import KVLinux

/// The content of a store's file `format`, which says what a release must know in order to open the store.
/// docs/internals/formats.md specifies it.
package struct StoreFormat: Equatable, Sendable {
  /// The kinds of files that the store may have. Each case includes the earlier ones.
  package enum Files: Int, Comparable, Sendable {
    case plain = 1
    case compressed
    case versions

    package static func < (left: Files, right: Files) -> Bool { left.rawValue < right.rawValue }
  }

  static let bytesMax = 64

  package var files = Files.plain
  package var levels = LevelRecord()

  init() {}

  /// Returns nil unless the bytes are exactly what some release writes.
  init?(parsing bytes: [UInt8]) {
    let lines = String(decoding: bytes, as: UTF8.self).split(separator: "\n")
    func number(after prefix: String) -> Int? {
      lines.first { $0.hasPrefix(prefix) }.flatMap { Int(decimalDigits: $0.dropFirst(prefix.count)) }
    }
    guard let files = number(after: "kvnode ").flatMap(Files.init) else { return nil }
    self.files = files
    levels.store = number(after: "level ").map(ProtocolLevel.init) ?? .unstated
    levels.cluster = number(after: "cluster level ").map(ProtocolLevel.init) ?? .unstated
    guard self.bytes == bytes, levels.cluster <= levels.store else { return nil }
  }

  /// Reads the format of a store that has passed `DataDirectory.checkFormat`.
  package init(in root: borrowing Directory) throws(SystemError) {
    guard let bytes = try root.contents(of: StoreName.format, bytesMax: Self.bytesMax) else {
      throw .absent(call: "openat")
    }
    guard let format = StoreFormat(parsing: bytes) else {
      throw SystemError.damaged(call: "read").addingPath([StoreName.format])
    }
    self = format
  }

  var bytes: [UInt8] {
    let lines = [("level", levels.store), ("cluster level", levels.cluster)].filter { $1 != .unstated }
    return Array(("kvnode \(files.rawValue)\n" + lines.map { "\($0) \($1)\n" }.joined()).utf8)
  }

  /// Raises a store's format to allow `files` and to have `levels`, and calls `write` to store the result. That
  /// runs under a lock, because both the node and `kvctl compress` change the file.
  static func raise(
    in root: borrowing Directory, files: Files = .plain, levels: LevelRecord = LevelRecord(),
    write: (StoreFormat) throws(SystemError) -> Void
  ) throws(SystemError) {
    guard let values = try root.directory(StoreName.values) else { throw .absent(call: "openat") }
    let done: Void? = try values.withExclusiveLock { () throws(SystemError) in
      var format = try StoreFormat(in: root)
      (format.files, format.levels) = (max(format.files, files), format.levels.merged(with: levels))
      try write(format)
    }
    guard done != nil else { throw .locked }
  }
}
