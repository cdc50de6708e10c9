/// A feature of a cluster or of its clients, and a fault. Faults hide between features, so each pair should meet in some schedule.
struct FeaturePair: Hashable, CustomStringConvertible {
  /// Slow transfers begin when the faults of a schedule are over, and bring their own.
  static let all = pairs(among: Set(Feature.allCases).subtracting([.maintenance, .slowTransfers]))

  let feature: Feature
  let fault: Feature

  var description: String { "\(feature.rawValue)+\(fault.rawValue)" }

  /// Whether a schedule can have both, with what they depend on.
  var canMeet: Bool { Setting.adding([feature, fault], to: []) != nil }

  /// The pairs that meet in a schedule with these features, in the order of their declaration.
  static func pairs(among features: Set<Feature>) -> [FeaturePair] {
    let ordered = Feature.allCases.filter(features.contains)
    let faults = ordered.filter(\.isFault)
    return ordered.filter { !$0.isFault }.flatMap { feature in faults.map { FeaturePair(feature: feature, fault: $0) } }
  }
}

extension Feature {
  private static let faults: Set<Feature> = [
    .kills, .powerCuts, .blackouts, .partitions, .stalls, .failsInTurn, .missesChanges, .errors, .fullDisk, .slowDisk,
    .rot, .emptyDisk, .restore, .disaster, .pulledDisks, .fullOwner, .sickHost, .lostDisks, .interruptions, .badSectors,
    .badInodes, .deadDisks, .readOnlySystem, .longPartition,
  ]

  var isFault: Bool { Self.faults.contains(self) }
}
