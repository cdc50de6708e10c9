import KVHTTP

/// The `[Cluster]` section: the settings that the operator chooses for the cluster as a whole.
package struct ClusterSettings: Sendable, Equatable {
  /// How many copies there are of each value.
  package var copies = 1
  /// The rule that assigns slots to owners.
  package var placement = PlacementRule.ranges
  /// The consistency of reads that do not specify one. Each node uses its own setting.
  package var reads = ReadConsistency.majority
  /// Values larger than this are stored in parts.
  package var splitAboveBytes = 64 << 30
  /// How long the parts of a replaced or deleted value are kept for reads in progress.
  package var partRetention = Duration.seconds(24 * 3600)
  /// The file with the cluster's secret, an absolute path or the name of a credential; nil if there is none.
  package var secretFile: String?
  /// The contents of `secretFile`. Only a node loads them.
  package var secret: ClusterSecret?

  package init() {}

  /// Parses `Replicas=`.
  static func parseCopies(_ text: String) throws(SettingError) -> Int {
    guard let count = Int(decimalDigits: text), (1...7).contains(count) else {
      throw SettingError(expected: "a number of copies from 1 to 7")
    }
    return count
  }

  /// Parses `SplitAbove=`.
  static func parseSplitAbove(_ text: String) throws(SettingError) -> Int {
    let bytes = try ByteSize(parsing: text).bytes
    guard (PartSize.splitBytesMin...1 << 50).contains(bytes) else {
      throw SettingError(expected: "a size from 64M to 1024T, such as 64G")
    }
    return bytes
  }

  /// Parses `PartRetention=`.
  static func parseRetention(_ text: String) throws(SettingError) -> Duration {
    let duration = try TimeSpan(parsing: text).duration
    guard duration >= .seconds(1) else { throw SettingError(expected: "a time span of a second or more, such as 1d") }
    return duration
  }
}

/// The rule that assigns slots to owners. docs/internals/placement.md describes both rules.
package enum PlacementRule: String, Sendable, WordSetting {
  /// Each node has a range of slots, in the order of the list.
  case ranges
  /// Rendezvous hashing: few values move when the list changes, and nodes may have weights and zones.
  case rendezvous
}

/// One node of the cluster, this one included: a line of `[Peers]`.
package struct Peer: Sendable, Hashable, CustomStringConvertible {
  /// The node's name, see `NodeName`.
  package let name: String
  /// The address at which other nodes reach this peer.
  package let address: PeerAddress
  /// The peer's share of the data relative to the other peers; 0 for a host that only relays.
  package let weight: Int
  /// The failure domain that the peer shares with others, or nil if it fails independently.
  package let zone: String?
  /// The number of the host's disk that this peer stands for, taken from its `MemberName`.
  package let diskNumber: Int

  /// The valid weights for hosts that store values.
  package static let weights = 1...65_535

  package init(name: String, address: PeerAddress, weight: Int = 1, zone: String? = nil) {
    precondition(weight == 0 || Self.weights.contains(weight), "a weight is 0 to \(Self.weights.upperBound)")
    (self.name, self.address, self.weight, self.zone) = (name, address, weight, zone)
    diskNumber = MemberName.disk(of: name)
  }

  /// The name of the host in `[Peers]`, without a disk number.
  package var host: String { diskNumber == 0 ? name : MemberName.host(of: name) }

  /// Returns the peer that stands for the given disk of the same host.
  package func disk(_ number: Int) -> Peer {
    number == diskNumber
      ? self : Peer(name: MemberName.of(host, disk: number), address: address, weight: weight, zone: zone)
  }

  /// The peer as it is named in messages: `node2 (192.0.2.12:7776)`.
  package var description: String { "\(name) (\(address))" }
}

/// The syntax of node names: 1 to 64 ASCII letters, digits, `.`, `_` or `-`.
package enum NodeName {
  /// The maximum length in bytes, which equals the kernel's limit for host names.
  package static let bytesMax = 64

  /// Returns `text` if it is a valid node name. Names are case-sensitive.
  package static func parse(_ text: String) throws(SettingError) -> String {
    guard (1...bytesMax).contains(text.utf8.count), text.utf8.allSatisfy(isAllowed) else {
      throw SettingError(expected: "a name of 1 to \(bytesMax) letters, digits, '.', '_' or '-'")
    }
    return text
  }

  static func isAllowed(_ byte: UInt8) -> Bool {
    switch byte {
    case UInt8(ascii: "."), UInt8(ascii: "_"), UInt8(ascii: "-"): true
    default: byte.isASCIILetter || byte.isASCIIDigit
    }
  }
}
