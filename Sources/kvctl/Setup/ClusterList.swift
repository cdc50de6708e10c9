import KVCore
import KVHTTP

/// The text of `cluster.conf`, which lists the cluster's hosts. Edits touch only the affected lines, so that an
/// administrator's additions are preserved.
struct ClusterList: Equatable, Sendable {
  /// The prefix that comments out a removed host's line. The line is kept so that `kvctl host remove` can find the
  /// address when it is run again.
  private static let removedHostPrefix = "# Removed: "

  private var lines: [String]

  init(_ contents: [UInt8]) {
    lines = TextFile.lines(of: contents).map { String(decoding: $0, as: UTF8.self) }
    if lines.last == "" { lines.removeLast() }
  }

  /// Creates the list for a new cluster.
  init(peers: [Peer], copies: Int, placement: PlacementRule = .rendezvous, revision: Int = 1) {
    let lines =
      ["# The same on all hosts. kvctl host changes it, and copies it to the others.", "[Peers]"] + peers.map(Self.line)
      + ["", "[Cluster]", "Replicas=\(copies)", "Placement=\(placement.rawValue)"]
    self.init([UInt8](lines: lines).with(revision: revision))
  }

  var bytes: [UInt8] { [UInt8](lines: lines) }

  var revision: Int { bytes.revision }

  /// Returns the listed hosts in order.
  func peers() throws(CommandError) -> [Peer] {
    // Blanking all other lines keeps the line numbers in error messages correct.
    let section = Set(indices(in: "Peers"))
    let kept = lines.indices.map { section.contains($0) ? lines[$0] : "" }
    do throws(ConfigurationError) { return try Self.peers(in: kept) } catch {
      throw CommandError(.configuration, "\(error)")
    }
  }

  /// Returns whether the list specifies the same number of copies and the same placement as `cluster`.
  func agrees(with cluster: ClusterSettings) -> Bool {
    let value = { (key: String) in
      self.index(of: key).map { lines[$0].drop { $0 != "=" }.dropFirst().filter { !$0.isWhitespace }.lowercased() }
    }
    return value("replicas") == "\(cluster.copies)" && value("placement") == cluster.placement.rawValue
  }

  /// Returns the entry that the host called `name` had before it was removed.
  func removedPeer(_ name: String) -> Peer? {
    lines.last { $0.hasPrefix("\(Self.removedHostPrefix)\(name)=") }
      .flatMap { try? Self.peer(parsing: String($0.dropFirst(Self.removedHostPrefix.count))) }
  }

  /// Returns the next revision of the list, with the given changes. `new` takes the place of `old`, or is appended if
  /// `old` is not listed. The revision stays the same if nothing changes.
  func changing(removing old: Peer? = nil, adding new: Peer? = nil, copies: Int? = nil, placement: PlacementRule? = nil)
    -> ClusterList
  {
    var list = self
    list.lines.removeAll { line in new.map { line.hasPrefix("\(Self.removedHostPrefix)\($0.name)=") } ?? false }
    let section = list.indices(in: "Peers")
    let place = section.first { Self.key(of: list.lines[$0]) == old?.name && old != nil }
    let added = [new.map(Self.line)].compactMap(\.self)
    if let place, let old {
      let note = old.name == new?.name ? [] : [Self.removedHostPrefix + Self.line(old)]
      list.lines.replaceSubrange(place...place, with: added + note)
    } else if let last = section.last(where: { Self.key(of: list.lines[$0]) != nil }) {
      list.lines.insert(contentsOf: added, at: last + 1)
    }
    if let copies { list.set("Replicas", to: "\(copies)") }
    if let placement { list.set("Placement", to: placement.rawValue) }
    return revised(to: list)
  }

  /// Returns the next revision of the list, with the addresses of `peers` updated. A file that kvctl does not maintain
  /// gets no revision number.
  func updatingAddresses(_ peers: [Peer]) -> ClusterList {
    var list = self
    for index in indices(in: "Peers") {
      if let peer = peers.first(where: { $0.name == Self.key(of: lines[index]) }) {
        list.lines[index] = Self.line(peer)
      }
    }
    return revision > 0 ? revised(to: list) : list
  }

  private func revised(to list: ClusterList) -> ClusterList {
    list == self ? self : ClusterList(list.bytes.with(revision: revision + 1))
  }

  /// Sets a key of `[Cluster]`.
  private mutating func set(_ key: String, to value: String) {
    if let index = index(of: key.lowercased()) {
      lines[index] = "\(key)=\(value)"
    } else {
      lines += ["[Cluster]", "\(key)=\(value)"]
    }
  }

  /// Returns the index of the last, and thus effective, line that sets `key` in `[Cluster]`. `key` must be lowercase.
  private func index(of key: String) -> Int? {
    indices(in: "Cluster").last { Self.key(of: lines[$0])?.lowercased() == key }
  }

  /// Returns the indices of the lines in `section`, including its header lines.
  private func indices(in section: String) -> [Int] {
    var isInside = false
    return lines.indices.filter { index in
      let text = lines[index].filter { !$0.isWhitespace }
      if text.hasPrefix("[") { isInside = text.lowercased() == "[\(section.lowercased())]" }
      return isInside
    }
  }

  private static func key(of line: String) -> String? {
    let text = line.filter { !$0.isWhitespace }
    guard !text.hasPrefix("#"), !text.hasPrefix(";"), let equals = text.firstIndex(of: "=") else { return nil }
    return String(text[..<equals])
  }

  /// Formats a host as a line of `[Peers]`.
  static func line(_ peer: Peer) -> String {
    let address = "\(peer.address)"
    let short =
      peer.address.port == PeerAddress.portDefault ? address.dropLast(":\(peer.address.port)".count) : address[...]
    return "\(peer.name)=\(short)" + (peer.weight == 1 ? "" : " weight=\(peer.weight)")
      + (peer.zone.map { " zone=\($0)" } ?? "")
  }

  /// Parses a command-line argument: either a line of `[Peers]`, or a name that also serves as the address.
  static func peer(parsing text: String) throws(CommandError) -> Peer {
    let shown = PrintableText.escape(Array(text.utf8))
    let line = text.contains("=") ? text : "\(text)=\(text)"
    guard text.utf8.allSatisfy({ (0x20...0x7E).contains($0) && $0 != UInt8(ascii: "\\") }),
      (try? NodeName.parse(String(line.prefix { $0 != "=" }))) != nil, text.contains("=") || IPAddress(text) == nil
    else {
      let hint = text.hasPrefix("/") ? "; put the pattern of --disks in quotes" : ""
      throw CommandError(.usage, "'\(shown)': expected NAME=ADDRESS, such as node1=192.0.2.11\(hint)")
    }
    // The list needs a host that stores values, and this one may have weight=0, so a dummy host is added.
    let lines = ["[Peers]", line, "\(line.hasPrefix("_=") ? "__" : "_")=other.invalid"]
    do throws(ConfigurationError) { return try peers(in: lines)[0] } catch {
      throw CommandError(.usage, error.problems.first?.message ?? "'\(shown)' is not a host")
    }
  }

  private static func peers(in lines: [String]) throws(ConfigurationError) -> [Peer] {
    let contents = [UInt8](lines: lines + ["[Cluster]", "Placement=rendezvous"])
    return try Configuration.parse(files: [(HostFile.list.rawValue, contents)], hostName: "", isNode: false)
      .configuration.peers
  }
}
