import SimulationSupport

/// The features of a few schedules in which every feature meets every fault: a covering array, built greedily.
///
/// Random schedules need hundreds of seeds before the rare pairs have met. A new feature or fault joins this plan by itself.
struct CoveringPlan {
  /// Only about four faults have time to strike while the clients run.
  private static let faultCountMax = 4
  private static let featureCountMax = 14
  /// A schedule with one of these features counts as a test of that feature only. With one copy or relaxed durability the judges
  /// demand less, and at full size further features would take minutes.
  private static let exclusive: Set<Feature> = [.oneCopy, .relaxed, .fullSize]

  private(set) var schedules: [Set<Feature>] = []
  private var unmet = Set(FeaturePair.all.filter(\.canMeet))
  /// Breaks ties, so that the same features do not always appear together. Its seed is fixed, and so is the plan.
  private var random = Randomness(seed: 1)

  init() {
    while var features = nextBeginning() {
      while let extended = bestExtension(of: features) { features = extended }
      unmet.subtract(Self.pairs(testedBy: features))
      if !features.isDisjoint(with: [.oneCopy, .relaxed]) { features = addingDrawnFeatures(to: features) }
      schedules.append(features)
    }
  }

  /// The features of the schedule with that seed. Any run of as many seeds as there are schedules covers all pairs.
  subscript(seed seed: UInt64) -> Set<Feature> { schedules[Int(seed % UInt64(schedules.count))] }

  /// The first features of the next schedule: an unmet pair, and the README's set-up unless most schedules have it already.
  private func nextBeginning() -> Set<Feature>? {
    guard let pair = FeaturePair.all.first(where: unmet.contains) else { return nil }
    let needsReadme = 2 * schedules.count { $0.contains(.readme) } <= schedules.count
    return (needsReadme ? Setting.adding([pair.feature, pair.fault], to: [.readme]) : nil)
      ?? Setting.adding([pair.feature, pair.fault], to: [])
  }

  /// Adds the feature or fault with which most unmet pairs meet. Returns nil if none helps within the limits.
  private mutating func bestExtension(of features: Set<Feature>) -> Set<Feature>? {
    var additions = Feature.allCases.filter { !Self.exclusive.contains($0) && $0 != .slowTransfers }
    random.shuffle(&additions)
    let candidates = additions.compactMap { Setting.adding([$0], to: features) }.filter(Self.isWithinLimits)
    let best = candidates.max { unmetCount(testedBy: $0) < unmetCount(testedBy: $1) }
    return best.flatMap { unmetCount(testedBy: $0) > unmetCount(testedBy: features) ? $0 : nil }
  }

  /// Adds features as a random schedule draws them, but no faults.
  private mutating func addingDrawnFeatures(to features: Set<Feature>) -> Set<Feature> {
    let drawn = Feature.draw(seed: UInt64(schedules.count), &random).subtracting(Self.exclusive.union([.slowTransfers]))
    return Feature.allCases.filter { drawn.contains($0) && !$0.isFault }.reduce(features) {
      Setting.adding([$1], to: $0) ?? $0
    }
  }

  private func unmetCount(testedBy features: Set<Feature>) -> Int {
    Self.pairs(testedBy: features).count(where: unmet.contains)
  }

  private static func pairs(testedBy features: Set<Feature>) -> [FeaturePair] {
    let pairs = FeaturePair.pairs(among: features)
    return features.isDisjoint(with: exclusive) ? pairs : pairs.filter { exclusive.contains($0.feature) }
  }

  private static func isWithinLimits(_ features: Set<Feature>) -> Bool {
    features.count(where: \.isFault) <= faultCountMax && features.count { !$0.isFault } <= featureCountMax
  }
}
