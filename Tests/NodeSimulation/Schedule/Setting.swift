import KVCore
import SimulationSupport

/// What kind of cluster a schedule has.
struct Setting: Sendable {
  static let memberCountMin = 3

  /// How many hosts are listed at first.
  let memberCount: Int
  let copies: Int
  /// Whether each host fails just after the last one has come back, which takes long to fetch what it has missed.
  let failsInTurn: Bool
  /// Whether the large values are stored in parts.
  let splitsValues: Bool
  /// Whether hosts join and leave.
  let changesMembers: Bool
  /// Whether a host comes back with an empty disk. Then there are three copies all the time.
  let losesDisk: Bool
  private let placement: PlacementRule

  init(seed: UInt64, _ random: inout Randomness) {
    (splitsValues, changesMembers) = (seed % 3 == 0, seed % 2 == 0)
    failsInTurn = !changesMembers && random.chance(0.5)
    memberCount = failsInTurn ? 3 : random.pick([3, 3, 4])
    copies = failsInTurn ? 3 : random.pick([1, 3, 3])
    losesDisk = copies == 3 && !failsInTurn && random.chance(0.5)
    placement = changesMembers ? random.pick([.ranges, .rendezvous]) : .ranges
  }

  /// With those that may join.
  var hostCount: Int { changesMembers ? 5 : memberCount }

  /// What the file of a host says at first.
  func configuration(ofHost index: Int) -> Configuration {
    var configuration = Configuration(nodeName: SimulatedHost.peer(index).name)
    configuration.peers = (0..<memberCount).map(SimulatedHost.peer)
    (configuration.cluster.copies, configuration.cluster.placement) = (copies, placement)
    configuration.minimumFree = .bytes(0)
    configuration.moveBytesPerSecondMax = failsInTurn ? 5000 : 100 << 20
    // Room for two of the large values, so that they displace each other.
    if index % 2 == 1 { configuration.cacheSize = .bytes(150_000) }
    if splitsValues {
      (configuration.cluster.splitAboveBytes, configuration.cluster.partRetention) = (30_000, .seconds(10))
      configuration.s3.uploadExpiry = .seconds(60)
    }
    return configuration
  }
}
