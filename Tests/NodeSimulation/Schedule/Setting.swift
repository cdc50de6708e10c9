import KVCore
import SimulationSupport

/// Something that a schedule may have. Each schedule draws a few, so that rare pairs meet and no fault always hides another.
enum Feature: String, CaseIterable, Sendable {
  // The README's set-up: three copies, several disks a host, access keys in the cluster, and TLS between hosts.
  case readme
  // The cluster.
  case oneCopy, journal, relaxed, cache, parts, fullSize, disks
  // What clients and administrators do.
  case multipart, resumable, copies, tags, listings, crowd, packing, members, reorders, diskChanges
  // Faults.
  case kills, powerCuts, blackouts, partitions, stalls, failsInTurn, missesChanges
  case errors, fullDisk, slowDisk, rot, emptyDisk, restore, disaster, pulledDisks
  // Stories that follow the faults.
  case fullOwner, sickHost, lostDisks
  // Access keys change amid the faults; both have a story too.
  case accessKeys, expiry
  // Keys with versions; and the stories of changes that are interrupted, which need these.
  case versions, interruptions
  // Rot that comes as read errors; and faults that last until the administrator has followed the status.
  case badSectors, badInodes, deadDisks, readOnlySystem, longPartition
  // S3's rules let versions expire amid the faults.
  case lifecycle
  // Followers import from another store amid the faults, or follow another cluster by its digests.
  case imports, secondSites
  // The clients' prefixes have sizes.
  case sizes
  // At the end, without faults, clients have keys of their own.
  case loneWriters
  // At the end, a slow upload and a slow download each span several faults.
  case slowTransfers
  // In place of all others, and only if chosen.
  case maintenance

  /// The features of a schedule. Each odd seed has the README's set-up, each fifth sizes, each ninth an import, and each fifteenth a second site.
  /// Each seventh has slow transfers.
  static func draw(seed: UInt64, _ random: inout Randomness) -> Set<Feature> {
    let bySeed: [Feature: Bool] = [
      .imports: seed % 9 == 0, .secondSites: seed % 15 == 7, .sizes: seed % 5 == 3, .slowTransfers: seed % 7 == 4,
    ]
    let drawn = allCases.filter { bySeed[$0] ?? random.chance($0.probability) }
    return Set(drawn + (seed % 2 == 1 ? [.readme] : []))
  }

  /// The names of these features, as `--with` takes them.
  static func list(_ features: Set<Feature>) -> String {
    allCases.filter(features.contains).map(\.rawValue).joined(separator: ",")
  }

  private var probability: Double {
    switch self {
    case .maintenance, .readme: 0
    case .fullSize: 0.002
    case .sickHost, .lostDisks: 0.04
    case .failsInTurn, .missesChanges, .crowd: 0.05
    case .accessKeys, .expiry, .fullOwner, .interruptions, .lifecycle: 0.1
    case .members, .reorders, .relaxed, .emptyDisk, .restore, .disks: 0.15
    case .badInodes, .deadDisks, .readOnlySystem, .longPartition: 0.06
    case .disaster: 0.2
    case .oneCopy, .rot: 0.4
    case .journal, .multipart, .diskChanges, .pulledDisks, .badSectors: 0.5
    default: 0.3
    }
  }

  /// Whether its judge has to know the number of copies, which must not change then.
  fileprivate var fixesCopies: Bool {
    [
      .readme, .relaxed, .failsInTurn, .missesChanges, .rot, .emptyDisk, .restore, .sickHost, .lostDisks, .accessKeys,
      .badInodes, .deadDisks, .readOnlySystem,
    ]
    .contains(
      self)
  }
}

/// What kind of cluster a schedule has.
struct Setting: Sendable, CustomStringConvertible {
  static let memberCountMin = 3
  /// The faults that destroy files.
  static let losses: [Feature] = [.restore, .badInodes, .deadDisks, .emptyDisk, .rot]
  static let uploadExpirySeconds = 20.0
  static let partRetention = Duration.seconds(10)

  /// How many hosts are listed at first.
  let memberCount: Int
  /// How many disks `Disks=` names on each host.
  let diskCounts: [Int]
  /// It takes the place of the random clients and faults.
  private(set) var story: Story?
  let features: Set<Feature>
  /// Whether each of its faults is certain to strike. Otherwise they are drawn until the clients stop, and some may not come up.
  private(set) var causesEveryFault = false
  private let placement: PlacementRule

  /// A setting with those of the features that go together.
  init(_ wanted: Set<Feature>, causesEveryFault: Bool = false, _ random: inout Randomness) {
    let features = Self.compatible(wanted)
    (self.features, self.causesEveryFault) = (features, causesEveryFault)
    let (hasDisks, isOfReadme) = (features.contains(.disks), features.contains(.readme))
    let mayBeFew =
      hasDisks
      && features.isDisjoint(with: [
        .readme, .members, .reorders, .missesChanges, .crowd, .restore, .disaster, .fullOwner, .sickHost,
      ])
    let memberCount =
      features.isDisjoint(with: [.failsInTurn, .lostDisks]) ? random.pick(mayBeFew ? [1, 2, 3, 4] : [3, 3, 3, 4]) : 3
    self.memberCount = memberCount
    let choices = isOfReadme ? [2, 2, 2, 3] : memberCount < 3 ? [4 - memberCount, 3] : [0, 1, 2, 2, 3]
    diskCounts =
      features.contains(.lostDisks)
      ? [4] + repeatElement(isOfReadme ? 2 : 1, count: memberCount)
      : (0...memberCount).map { _ in hasDisks ? random.pick(choices) : 0 }
    // That story moves values by another order of the list, which only ranges follow.
    let needsRanges = features.isSuperset(of: [.oneCopy, .fullOwner])
    let mayBeEither = (features.contains(.members) || hasDisks) && !needsRanges
    placement = isOfReadme ? .rendezvous : mayBeEither ? random.pick([.ranges, .rendezvous]) : .ranges
  }

  init(_ story: Story) {
    (features, memberCount) = (Self.compatible(story.features), story.memberCount + story.relayCount)
    diskCounts =
      Array(repeating: features.contains(.disks) ? story.diskCount : 0, count: story.memberCount)
      + Array(repeating: 0, count: story.relayCount + (features.contains(.members) ? 1 : 0))
    placement = features.contains(.readme) ? .rendezvous : .ranges
    self.story = story
  }

  static func compatible(_ wanted: Set<Feature>) -> Set<Feature> {
    var features = wanted
    if features.contains(.readme) { features.remove(.oneCopy) }
    if !features.isDisjoint(with: [.readme, .lostDisks]) { features.insert(.disks) }
    if !features.isDisjoint(with: [.interruptions, .lifecycle, .imports, .secondSites]) { features.insert(.versions) }
    if features.contains(.oneCopy) { features.subtract([.relaxed, .accessKeys]) }
    // Three copies survive the loss of one.
    features.subtract([.restore, .emptyDisk, .rot].filter(features.contains).dropFirst())
    if features.contains(.missesChanges) { features.subtract([.restore, .emptyDisk, .rot, .failsInTurn]) }
    if features.contains(.lostDisks) { features.remove(.missesChanges) }
    if features.contains(.relaxed) { features.remove(.accessKeys) }
    if !features.contains(.disks) { features.subtract([.diskChanges, .pulledDisks, .deadDisks, .readOnlySystem]) }
    if !features.contains(.rot) { features.remove(.badSectors) }
    return features
  }

  /// The features with the added ones and what those depend on, or nil if any of them excludes another.
  static func adding(_ added: Set<Feature>, to features: Set<Feature>) -> Set<Feature>? {
    let wanted = features.union(added)
    let dependencies: [Set<Feature>] = [[], [.disks], [.rot], [.disks, .rot]]
    return dependencies.lazy.map { compatible(wanted.union($0)) }.first { $0.isSuperset(of: wanted) }
  }

  func hasDrawn(_ feature: Feature) -> Bool { features.contains(feature) }

  /// With one copy, the `losses` are left to `NodeWorld.loseOnlyCopies`.
  func has(_ feature: Feature) -> Bool { hasDrawn(feature) && !(hasDrawn(.oneCopy) && Self.losses.contains(feature)) }

  /// Judged by what the hosts are given, not by the feature's name.
  var isLikeReadme: Bool {
    let given = configuration(ofHost: 0)
    return given.cluster.copies == 3 && memberCount >= 3 && diskCounts.allSatisfy { $0 > 1 }
      && given.access.usesClusterTokens && given.tls.betweenNodes == .required
  }

  /// At first.
  var copies: Int { has(.oneCopy) ? 1 : 3 }
  var mayChangeCopies: Bool { !features.filter(has).contains(where: \.fixesCopies) && !has(.fullOwner) }
  /// With one that may join.
  var hostCount: Int { has(.members) || has(.missesChanges) || has(.fullOwner) ? memberCount + 1 : memberCount }

  var description: String {
    if let story { return "the story \(story.name)" }
    if has(.maintenance) { return "one store" }
    return "\(memberCount) hosts with \(Feature.list(features))"
  }

  /// What the file of a host says at first.
  func configuration(ofHost index: Int) -> Configuration {
    var configuration = Configuration(nodeName: SimulatedHost.peer(index).name)
    configuration.peers = (0..<memberCount).map { index in
      let peer = SimulatedHost.peer(index)
      return index < story?.memberCount ?? memberCount ? peer : Peer(name: peer.name, address: peer.address, weight: 0)
    }
    (configuration.cluster.copies, configuration.cluster.placement) = (copies, placement)
    configuration.minimumFree = .bytes(0)
    if has(.failsInTurn) { configuration.moveRate = .limited(bytesPerSecond: 5000) }
    (configuration.cluster.partRetention, configuration.s3.uploadExpiry) = (
      Self.partRetention, .seconds(Self.uploadExpirySeconds)
    )
    if has(.relaxed) { configuration.durability = .relaxed }
    // Room for two of the large values, so that they displace each other.
    if has(.cache) { configuration.cacheSize = .bytes(150_000) }
    if has(.parts) { configuration.cluster.splitAboveBytes = 30_000 }
    if has(.readme) {
      Credentials.require(in: &configuration)
    } else if has(.accessKeys) {
      (configuration.access.usesClusterTokens, configuration.access.anonymous) = (true, .all)
      configuration.cluster.secret = try? ClusterSecret(parsing: Array(repeating: 0x61, count: 32), named: "secret")
    }
    return configuration
  }
}
