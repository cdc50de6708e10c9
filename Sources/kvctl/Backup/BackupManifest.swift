import KVCore
import KVHTTP
import KVLinux

/// Lists the contents of one host's backup. A backup without a manifest is unfinished. docs/backup.md specifies the
/// format.
struct BackupManifest: Sendable {
  /// The data directory, or one of the disks.
  struct Store: Sendable {
    let number: Int
    /// The identifier in a disk's label, or `-` for the data directory.
    let label: String
    /// A disk's mount point, or the data directory.
    let path: String
    var tally = StoreTally()
    var distinctBytes = 0

    var name: String { number == 0 ? "data" : "disk\(number)" }
  }

  /// A file of the configuration.
  struct Setting: Sendable {
    /// Relative to `/etc`.
    let path: String
    let readers: HostFile.Readers
    let digest: String
  }

  static let name = "manifest"
  static let bytesMax = 4 << 20
  private static let headerLine = "kvnode backup 1"

  /// The ids of the cluster and of the host's store.
  var origins: Set<String> = []
  var peers: [Peer] = []
  var stores: [Store] = []
  var settings: [Setting] = []

  static func digest(_ bytes: [UInt8]) -> String { Hexadecimal.digits(SHA256.digest(bytes)) }

  var bytes: [UInt8] {
    var lines = [Self.headerLine] + origins.sorted().map { "origin \($0)" }
    lines += peers.map { "peer \(ClusterList.line($0))" }
    for store in stores {
      let figures = [
        store.number, store.tally.valueCount, store.tally.fileCount, store.tally.byteCount, store.distinctBytes,
      ]
      lines.append("store \(figures.map(String.init).joined(separator: " ")) \(store.label) \(store.path)")
    }
    lines += settings.map { "file \($0.readers) \($0.digest) \($0.path)" }
    return Self.checksummedFile(lines)
  }

  /// Returns a text file with `lines`, followed by a line with their checksum.
  static func checksummedFile(_ lines: [String]) -> [UInt8] {
    [UInt8](lines: lines + ["sha256 \(digest([UInt8](lines: lines)))"])
  }

  /// Verifies a text produced by `checksummedFile`, and returns the lines between the opening line and the checksum.
  /// Returns nil if the text is damaged or does not start with `opening`.
  static func lines(ofSealed bytes: [UInt8], after opening: String) -> ArraySlice<String>? {
    let lines = String(decoding: bytes, as: UTF8.self).split(separator: "\n").map(String.init)
    guard lines.first == opening, lines.last == "sha256 \(digest([UInt8](lines: lines.dropLast())))" else { return nil }
    return lines.dropFirst().dropLast()
  }
}

extension BackupManifest {
  /// Parses a manifest. Returns nil if it is damaged or was written by a later release.
  init?(parsing bytes: [UInt8]) {
    guard let lines = Self.lines(ofSealed: bytes, after: Self.headerLine) else { return nil }
    for line in lines {
      let kind = line.prefix { $0 != " " }
      guard read(String(line.dropFirst(kind.count + 1)), as: kind) else { return nil }
    }
    guard stores.first?.number == 0, Set(stores.map(\.number)).count == stores.count else { return nil }
  }

  private mutating func read(_ text: String, as kind: Substring) -> Bool {
    switch kind {
    case "origin": origins.insert(text)
    case "peer":
      guard let peer = try? ClusterList.peer(parsing: text) else { return false }
      peers.append(peer)
    case "store":
      let words = text.split(separator: " ", maxSplits: 6).map(String.init)
      let figures = words.prefix(5).compactMap { Int($0) }.filter { (0..<1 << 56).contains($0) }
      guard words.count == 7, figures.count == 5, figures[0] <= MemberName.diskNumbers.upperBound else { return false }
      let tally = StoreTally(valueCount: figures[1], fileCount: figures[2], byteCount: figures[3])
      stores.append(Store(number: figures[0], label: words[5], path: words[6], tally: tally, distinctBytes: figures[4]))
    case "file":
      let words = text.split(separator: " ", maxSplits: 2).map(String.init)
      guard words.count == 3, let readers = [HostFile.Readers.all, .node, .root].first(where: { "\($0)" == words[0] }),
        Self.isFreeOfTraversal(words[2].utf8)
      else { return false }
      settings.append(Setting(path: words[2], readers: readers, digest: words[1]))
    default: return false
    }
    return true
  }

  /// Returns whether `path` has no NUL byte and no `..` component. The check works on bytes, as the kernel does,
  /// because a slash followed by a combining mark is a single `Character`.
  private static func isFreeOfTraversal(_ path: String.UTF8View) -> Bool {
    !path.contains(0) && !path.split(separator: UInt8(ascii: "/")).contains { $0.elementsEqual("..".utf8) }
  }
}
