/// A feature of a cluster or of its clients, and a fault. Faults hide between features, so each pair should meet in some schedule.
struct FeaturePair: CustomStringConvertible {
  private static let faults: [Feature] = [
    .kills, .powerCuts, .blackouts, .partitions, .stalls, .failsInTurn, .missesChanges, .errors, .fullDisk, .slowDisk,
    .rot, .emptyDisk,
    .restore, .disaster, .pulledDisks, .fullOwner, .sickHost, .lostDisks, .interruptions, .badSectors, .badInodes,
    .deadDisks,
    .readOnlySystem, .longPartition,
  ]

  static let all = Feature.allCases.filter { !faults.contains($0) && $0 != .maintenance }.flatMap { feature in
    faults.map { FeaturePair(feature: feature, fault: $0) }
  }

  let feature: Feature
  let fault: Feature

  var description: String { "\(feature.rawValue)+\(fault.rawValue)" }

  /// Whether a schedule can have both, with what they depend on.
  var canMeet: Bool {
    [[], [.disks], [.rot], [.disks, .rot]].contains {
      Setting.compatible(Set($0 + [feature, fault])).isSuperset(of: [feature, fault])
    }
  }

  func meets(in setting: Setting) -> Bool { setting.hasDrawn(feature) && setting.hasDrawn(fault) }
}
