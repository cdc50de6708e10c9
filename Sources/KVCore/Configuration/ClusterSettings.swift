import KVHTTP

/// The `[Cluster]` section: what the operator wishes of all nodes together.
package struct ClusterSettings: Sendable, Equatable {
  /// How many copies there are of each value.
  package var copies = 1
  /// Which rule says who owns a slot.
  package var placement = PlacementRule.ranges
  /// What reads are answered from that do not say it themselves. Each node uses its own.
  package var reads = ReadConsistency.majority
  /// Above which size a value is stored in parts.
  package var splitAboveBytes = 64 << 30
  /// How long the parts of a value that was replaced or deleted stay for its readers.
  package var partRetention = Duration.seconds(24 * 3600)
  /// The file with the cluster's secret, an absolute path or the name of a credential; nil if there is none.
  package var secretFile: String?
  /// What the file has. Only a node reads it.
  package var secret: ClusterSecret?

  /// The defaults.
  package init() {}

  /// Reads a number of copies.
  static func parseCopies(_ text: String) throws(SettingError) -> Int {
    guard let count = Int(decimalDigits: text), (1...7).contains(count) else {
      throw SettingError(expected: "a number of copies from 1 to 7")
    }
    return count
  }

  /// Reads above which size values are split.
  static func parseSplitAbove(_ text: String) throws(SettingError) -> Int {
    let bytes = try ByteSize(parsing: text).bytes
    guard (PartSize.splitBytesMin...1 << 50).contains(bytes) else {
      throw SettingError(expected: "a size from 64M to 1024T, such as 64G")
    }
    return bytes
  }

  /// Reads how long unneeded parts stay.
  static func parseRetention(_ text: String) throws(SettingError) -> Duration {
    let duration = try TimeSpan(parsing: text).duration
    guard duration >= .seconds(1) else { throw SettingError(expected: "a time span of a second or more, such as 1d") }
    return duration
  }
}

/// Which rule says who owns a slot. docs/internals/placement.md has both.
package enum PlacementRule: String, Sendable, WordSetting {
  /// Each node has a range of slots, in the order of the list.
  case ranges
  /// Each node draws for each slot: few values move when the list changes, and nodes may have weights and zones.
  case rendezvous
}

/// One node of the cluster, this one included: a line of `[Peers]`.
package struct Peer: Sendable, Hashable, CustomStringConvertible {
  /// The node's name, see `NodeName`.
  package let name: String
  /// Where the other nodes reach it.
  package let address: PeerAddress
  /// How much it is to hold in comparison with the others; 0 for a host that only relays.
  package let weight: Int
  /// What it may fail together with, or nil if it fails alone.
  package let zone: String?
  /// Which of the host's disks is meant, as in its `MemberName`.
  package let diskNumber: Int

  /// The weights of hosts that store values.
  package static let weights = 1...65_535

  /// A peer of this name at this address.
  package init(name: String, address: PeerAddress, weight: Int = 1, zone: String? = nil) {
    precondition(weight == 0 || Self.weights.contains(weight), "a weight is 0 to \(Self.weights.upperBound)")
    (self.name, self.address, self.weight, self.zone) = (name, address, weight, zone)
    diskNumber = MemberName.disk(of: name)
  }

  /// The name in the peer list.
  package var host: String { diskNumber == 0 ? name : MemberName.host(of: name) }

  /// The same host's disk with that number.
  package func disk(_ number: Int) -> Peer {
    number == diskNumber
      ? self : Peer(name: MemberName.of(host, disk: number), address: address, weight: weight, zone: zone)
  }

  /// The peer as it is named in messages: `node2 (192.0.2.12:7776)`.
  package var description: String { "\(name) (\(address))" }
}

/// What may name a node: 1 to 64 ASCII letters, digits, `.`, `_` or `-`.
package enum NodeName {
  /// The longest name, in bytes; the kernel's host names are as long.
  package static let bytesMax = 64

  /// The text itself where it may name a node. Upper and lower case differ.
  package static func parse(_ text: String) throws(SettingError) -> String {
    guard (1...bytesMax).contains(text.utf8.count), text.utf8.allSatisfy(isAllowed) else {
      throw SettingError(expected: "a name of 1 to \(bytesMax) letters, digits, '.', '_' or '-'")
    }
    return text
  }

  private static func isAllowed(_ byte: UInt8) -> Bool {
    switch byte {
    case UInt8(ascii: "."), UInt8(ascii: "_"), UInt8(ascii: "-"): true
    default: byte.isASCIILetter || byte.isASCIIDigit
    }
  }
}
