/// Merges the `[Peers]` sections of all files into one list.
///
/// A later file may replace the address of an earlier file's peer, which keeps its position in the list, or remove the
/// peer with an empty address. A name that appears twice in one file is an error.
struct PeerListReader {
  /// The maximum number of peers. Each peer gets a range of 65536 / peers slots, so each of 1024 peers still owns 64.
  static let countMax = 1024

  private struct Entry {
    /// The last assignment for this peer, for error messages.
    var assignment: SettingsFile.Assignment
    /// `nil` if the line was rejected or the peer was removed.
    var peer: Peer?
    /// Whether a later file removed the peer. The entry is kept to detect a duplicate name.
    var isRemoved: Bool
  }

  private var entries: [Entry] = []
  private var isFull = false

  /// Reads one line of `[Peers]`.
  mutating func read(_ assignment: SettingsFile.Assignment) throws(SettingError) {
    do throws(SettingError) {
      _ = try NodeName.parse(assignment.key)
    } catch {
      throw SettingError(expected: "before the equals sign \(error.expected)")
    }
    guard let index = entries.firstIndex(where: { $0.assignment.key == assignment.key }) else {
      return try add(assignment)
    }
    let earlier = entries[index].assignment
    guard earlier.file != assignment.file else {
      throw SettingError(expected: "each name once; line \(earlier.line) already says \(earlier.key)=\(earlier.value)")
    }
    entries[index] = Entry(assignment: assignment, isRemoved: assignment.value.isEmpty)
    if !assignment.value.isEmpty {
      entries[index].peer = try PeerLine.parse(assignment)
    }
  }

  private mutating func add(_ assignment: SettingsFile.Assignment) throws(SettingError) {
    guard entries.count < Self.countMax else {
      if isFull { return }
      isFull = true
      throw SettingError(expected: "at most \(Self.countMax) peers")
    }
    // Added before the address is parsed, so that a node with a mistyped address is not also reported as unlisted.
    entries.append(Entry(assignment: assignment, isRemoved: false))
    entries[entries.count - 1].peer = try PeerLine.parse(assignment)
  }

  /// The peers in order, without those whose line was refused.
  var peers: [Peer] { entries.compactMap(\.peer) }

  /// The peers that have a zone or a weight other than 1.
  var peersWithWeightOrZone: [(peer: Peer, assignment: SettingsFile.Assignment)] {
    entries.compactMap { entry in
      entry.peer.flatMap { $0.weight == 1 && $0.zone == nil ? nil : ($0, entry.assignment) }
    }
  }

  /// The names of the peers in order, also of those whose line was refused.
  var names: [String] { entries.filter { !$0.isRemoved }.map(\.assignment.key) }

  /// The line of the first peer.
  var firstAssignment: SettingsFile.Assignment? { entries.first { !$0.isRemoved }?.assignment }

  /// An error for each peer that has the same address as an earlier peer.
  var duplicateAddressProblems: [ConfigurationProblem] {
    var holders: [PeerAddress: (peer: Peer, assignment: SettingsFile.Assignment)] = [:]
    var problems: [ConfigurationProblem] = []
    for case (let assignment, let peer?) in entries.map({ ($0.assignment, $0.peer) }) {
      guard let holder = holders[peer.address] else {
        holders[peer.address] = (peer, assignment)
        continue
      }
      let place = "\(holder.assignment.file):\(holder.assignment.line)"
      problems.append(
        ConfigurationProblem(assignment, "expected an address of its own; \(place) gives it to \(holder.peer)"))
    }
    return problems
  }
}

/// Parses the value of a `[Peers]` line: an address, optionally followed by a weight and a zone.
private enum PeerLine {
  static func parse(_ assignment: SettingsFile.Assignment) throws(SettingError) -> Peer {
    let words = assignment.value.split { $0 == " " || $0 == "\t" }.map(String.init)
    let address = try PeerAddress(parsing: words.first ?? "")
    var weight: Int?
    var zone: String?
    for word in words.dropFirst() {
      if word.lowercased().hasPrefix("weight="), weight == nil {
        weight = try parseWeight(word.dropFirst("weight=".count))
      } else if word.lowercased().hasPrefix("zone="), zone == nil {
        zone = try parseZone(String(word.dropFirst("zone=".count)))
      } else {
        throw SettingError(
          expected: "after the address at most one weight= and one zone=, without blanks in them, not '\(word)'")
      }
    }
    return Peer(name: assignment.key, address: address, weight: weight ?? 1, zone: zone)
  }

  private static func parseWeight(_ text: Substring) throws(SettingError) -> Int {
    guard let weight = Int(decimalDigits: text), weight <= Peer.weights.upperBound else {
      throw SettingError(expected: "weight= with a number from 0 to \(Peer.weights.upperBound)")
    }
    return weight
  }

  private static func parseZone(_ text: String) throws(SettingError) -> String {
    do throws(SettingError) { return try NodeName.parse(text) } catch {
      throw SettingError(expected: "zone= with \(error.expected)")
    }
  }
}
