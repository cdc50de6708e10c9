import SimulationSupport

/// What kind of cluster a schedule has.
struct Setting: Sendable {
  let hostCount: Int
  let copies: Int
  /// How fast hosts fetch what they have missed.
  let moveBytesPerSecondMax: Int
  /// Whether each host fails just after the last one has come back, which takes long to fetch what it has missed.
  let failsInTurn: Bool
  /// Whether the large values are stored in parts.
  let splitsValues: Bool

  init(seed: UInt64, _ random: inout Randomness) {
    splitsValues = seed % 3 == 0
    failsInTurn = random.chance(0.3)
    hostCount = failsInTurn ? 3 : random.pick([3, 3, 4])
    copies = failsInTurn ? 3 : random.pick([1, 3, 3])
    moveBytesPerSecondMax = failsInTurn ? 5000 : 100 << 20
  }
}
