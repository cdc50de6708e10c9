import KVCore
import KVLinux

/// An empty disk whose file system cannot share blocks between files, so that completing an upload copies its parts. A
/// host that checks a bundle reports such disks, one per line, so that the sender can print one note for all hosts.
struct NonSharingDisk: Equatable, Sendable {
  private static let separator = ": cannot share blocks on "
  private static let blockBytes = 4096
  private static let namedDisksMax = 4

  let host: String
  let path: String

  var line: String { "\(host)\(Self.separator)\(path)" }

  init(host: String, path: String) { (self.host, self.path) = (host, path) }

  init?(line: String) {
    let sides = line.split(separator: Self.separator, maxSplits: 1)
    guard sides.count == 2 else { return nil }
    self.init(host: String(sides[0]), path: String(sides[1]))
  }

  /// Removes the lines that report such disks, and returns the disks.
  static func extract(from lines: inout [String]) -> [NonSharingDisk] {
    defer { lines.removeAll { NonSharingDisk(line: $0) != nil } }
    return lines.compactMap(NonSharingDisk.init(line:))
  }

  /// Tries to share a block between two unnamed files at `path`; the file system's type would not reveal an XFS without
  /// reflinks. Returns nil if the block is shared, or if the files cannot be written.
  static func probe(_ path: String, on host: String) -> NonSharingDisk? {
    do throws(SystemError) {
      let directory = try Directory(path: path)
      let source = try directory.createUnnamedFile()
      let target = try directory.createUnnamedFile()
      try source.truncate(byteCount: blockBytes)
      let isShared = target.shareBlocks(of: source, 0..<blockBytes, at: 0) == blockBytes
      return isShared ? nil : NonSharingDisk(host: host, path: path)
    } catch {
      return nil
    }
  }

  /// Returns one note about all the disks, or nil if there are none.
  static func note(about disks: [NonSharingDisk]) -> String? {
    guard !disks.isEmpty else { return nil }
    let others = disks.count > namedDisksMax ? ["\(disks.count - namedDisksMax) more"] : []
    let names = disks.prefix(namedDisksMax).map { "\($0.host):\($0.path)" } + others
    return """
      kvctl: note: uploads in parts are written twice on \(names.listed), whose file system cannot share blocks.
      XFS writes them once. To convert a disk that is in use, run kvctl disk remove and kvctl status --wait, format it \
      with mkfs.xfs, and run kvctl disk add.

      """
  }

  /// Prints the note on standard error, which scripts do not parse.
  static func printNote(about disks: [NonSharingDisk]) {
    if let note = note(about: disks) { Process.writeError(note) }
  }
}
