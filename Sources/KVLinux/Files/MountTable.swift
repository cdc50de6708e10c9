import Glibc
import KVCore

/// The mounted file systems, as the kernel lists them. Nothing here touches one, so a disk that hangs holds nothing up.
package struct MountTable: Sendable {
  package struct Mount: Equatable, Sendable {
    package let path: String
    /// The major and the minor number, which all mounts of one file system share.
    package let device: String
    /// Such as `/dev/sdb1`.
    package let source: String

    package init(path: String, device: String, source: String) {
      (self.path, self.device, self.source) = (path, device, source)
    }
  }

  /// Of several at one path, the one on top.
  private let mounts: [String: Mount]

  package init(_ mounts: [Mount]) { self.mounts = Dictionary(mounts.map { ($0.path, $0) }) { $1 } }

  /// Those of this process.
  package init() throws(SystemError) {
    self.init(parsing: try File(path: "/proc/self/mountinfo").contents(bytesMax: 16 << 20))
  }

  /// Reads the format of proc_pid_mountinfo(5).
  init(parsing text: [UInt8]) {
    self.init(
      text.split(separator: UInt8(ascii: "\n")).compactMap { line in
        let words = line.split(separator: UInt8(ascii: " "), omittingEmptySubsequences: false)
        guard words.count >= 10 else { return nil }
        return Mount(path: Self.text(words[4]), device: Self.text(words[2]), source: Self.text(words[words.count - 2]))
      })
  }

  /// Blanks and backslashes stand as a backslash and three octal digits.
  private static func text(_ word: ArraySlice<UInt8>) -> String {
    let pieces = word.split(separator: UInt8(ascii: "\\"), omittingEmptySubsequences: false)
    let rest = pieces.dropFirst().flatMap { piece in
      UInt8(String(decoding: piece.prefix(3), as: UTF8.self), radix: 8).map { [$0] + piece.dropFirst(3) }
        ?? Array(piece)
    }
    return String(decoding: pieces[0] + rest, as: UTF8.self)
  }

  /// The mounts whose paths match a pattern, `disk2` before `disk10`. A directory of the system's disk that is bound there is none.
  package func disks(matching patterns: [String]) -> [Mount] {
    mounts.values.filter { mount in
      Self.matches(mount.path, patterns) && mount.device != mounts["/"]?.device
        && mount.device != Self.parent(of: mount.path).flatMap(self.mount(holding:))?.device
    }.sorted { ($0.path.utf8.count, $0.path) < ($1.path.utf8.count, $1.path) }
  }

  /// The mount on which a path lies, unless links lead elsewhere.
  package func mount(holding path: String) -> Mount? {
    sequence(first: path, next: Self.parent).lazy.compactMap { mounts[$0] }.first
  }

  /// Whether that file system is mounted anywhere.
  package func has(device: String) -> Bool { mounts.values.contains { $0.device == device } }

  package static func matches(_ path: String, _ patterns: [String]) -> Bool {
    patterns.contains { fnmatch($0, path, FNM_PATHNAME) == 0 }
  }

  private static func parent(of path: String) -> String? {
    guard path != "/", let end = path.utf8.lastIndex(of: UInt8(ascii: "/")) else { return nil }
    return end == path.startIndex ? "/" : String(path[..<end])
  }
}

extension MountTable.Mount {
  /// What is printed on the drive; nil if udev does not know. The drive itself is not asked.
  package var serialNumber: String? {
    guard let bytes = try? File(path: "/run/udev/data/b\(device)").contents(bytesMax: 64 << 10) else { return nil }
    let lines = String(decoding: bytes, as: UTF8.self).split(separator: "\n")
    return ["E:ID_SCSI_SERIAL=", "E:ID_SERIAL_SHORT=", "E:ID_SERIAL="].lazy.compactMap { name in
      lines.first { $0.hasPrefix(name) }.map { String($0.dropFirst(name.count).prefix(64)) }
    }.first
  }
}
