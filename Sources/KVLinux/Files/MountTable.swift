import Glibc
import KVCore

/// The mounted file systems, as the kernel lists them. This type never accesses a mounted file system, so a hung disk
/// cannot block it.
package struct MountTable: Sendable {
  /// One mount point and the file system that is mounted on it.
  package struct Mount: Equatable, Sendable {
    package let path: String
    /// The device number as `major:minor`. All mounts of one file system share it.
    package let device: String
    /// The mounted device or dataset, such as `/dev/sdb1`.
    package let source: String

    package init(path: String, device: String, source: String) {
      (self.path, self.device, self.source) = (path, device, source)
    }
  }

  /// The mounts by path. If several are stacked on one path, only the topmost is kept.
  private let mounts: [String: Mount]
  /// The file system type, such as `ext4`, of each device.
  private var types: [String: String] = [:]

  package init(_ mounts: [Mount]) { self.mounts = Dictionary(mounts.map { ($0.path, $0) }) { $1 } }

  /// Reads the mount table of this process.
  package init() throws(SystemError) {
    self.init(parsing: try File(path: "/proc/self/mountinfo").contents(bytesMax: 16 << 20))
  }

  /// Reads the format of proc_pid_mountinfo(5).
  init(parsing text: [UInt8]) {
    let lines = text.split(separator: UInt8(ascii: "\n")).compactMap { line -> Line? in
      let words = line.split(separator: UInt8(ascii: " "), omittingEmptySubsequences: false)
      guard words.count >= 10 else { return nil }
      let mount = Mount(
        path: Self.unescapedField(words[4]), device: Self.unescapedField(words[2]),
        source: Self.unescapedField(words[words.count - 2]))
      return Line(id: words[0], parentID: words[1], mount: mount, type: Self.unescapedField(words[words.count - 3]))
    }
    self.init(Self.visible(lines))
    types = Dictionary(lines.map { ($0.mount.device, $0.type) }) { $1 }
  }

  /// One parsed line of mountinfo.
  private struct Line {
    let id: ArraySlice<UInt8>
    let parentID: ArraySlice<UInt8>
    let mount: Mount
    let type: String
  }

  /// Returns the mounts that are reachable by their paths. The kernel also lists mounts that were hidden by a later
  /// mount on a parent directory; their paths now lead into the later mount.
  private static func visible(_ lines: [Line]) -> [Mount] {
    let byID = Dictionary(lines.map { ($0.id, $0) }) { $1 }
    let pathsByParent = Dictionary(grouping: lines, by: \.parentID).mapValues { Set($0.map(\.mount.path)) }
    func isCovered(_ line: Line) -> Bool {
      sequence(first: line.mount.path, next: parent).dropFirst().contains {
        $0 != "/" && pathsByParent[line.parentID]?.contains($0) == true
      }
    }
    return lines.filter { line in
      !sequence(first: line) { $0.id == $0.parentID ? nil : byID[$0.parentID] }.prefix(lines.count).contains(
        where: isCovered)
    }.map(\.mount)
  }

  /// The ZFS pool of a dataset; nil for any other file system.
  package func pool(of mount: Mount) -> String? {
    types[mount.device] == "zfs" ? String(mount.source.prefix { $0 != "/" }) : nil
  }

  /// Returns why the type of the file system that holds `path` is unsuitable for values, or nil if no problem is known.
  package func unsuitabilityReason(to path: String) -> String? {
    switch mount(holding: path).flatMap({ types[$0.device] }) {
    case "tmpfs": "is on tmpfs, which loses all values when the machine stops"
    case "zfs": "is on ZFS, which is not supported: a power cut can lose checksums and votes"
    default: nil
    }
  }

  /// Decodes a field of mountinfo, in which whitespace and backslashes are escaped as a backslash and three octal
  /// digits.
  private static func unescapedField(_ word: ArraySlice<UInt8>) -> String {
    let pieces = word.split(separator: UInt8(ascii: "\\"), omittingEmptySubsequences: false)
    let rest = pieces.dropFirst().flatMap { piece in
      UInt8(String(decoding: piece.prefix(3), as: UTF8.self), radix: 8).map { [$0] + piece.dropFirst(3) }
        ?? Array(piece)
    }
    return String(decoding: pieces[0] + rest, as: UTF8.self)
  }

  /// Returns the mounts whose paths match a pattern, sorted so that `disk2` precedes `disk10`. Bind mounts from the
  /// root file system, or from the parent directory's file system, are not disks and are excluded.
  package func disks(matching patterns: [String]) -> [Mount] {
    mounts.values.filter { mount in
      Self.matches(mount.path, patterns) && mount.device != mounts["/"]?.device
        && mount.device != Self.parent(of: mount.path).flatMap(self.mount(holding:))?.device
    }.sorted { ($0.path.utf8.count, $0.path) < ($1.path.utf8.count, $1.path) }
  }

  /// Returns the mount that contains `path`, without resolving symbolic links.
  package func mount(holding path: String) -> Mount? {
    sequence(first: path, next: Self.parent).lazy.compactMap { mounts[$0] }.first
  }

  /// Returns whether the file system with that device number is mounted anywhere.
  package func has(device: String) -> Bool { mounts.values.contains { $0.device == device } }

  package static func matches(_ path: String, _ patterns: [String]) -> Bool {
    patterns.contains { fnmatch($0, path, FNM_PATHNAME) == 0 }
  }

  private static func parent(of path: String) -> String? {
    guard path != "/", let end = path.utf8.lastIndex(of: UInt8(ascii: "/")) else { return nil }
    return end == path.startIndex ? "/" : String(path[..<end])
  }
}
