import Glibc

/// How often randomised tests repeat.
package enum Rounds {
  private static let wanted = getenv("KVNODE_TEST_ROUNDS").flatMap { Int(String(cString: $0)) }

  /// Whether this is a soak run: `KVNODE_TEST_ROUNDS` sets the number of rounds.
  package static var isSoak: Bool { wanted != nil }

  /// The usual number, or `KVNODE_TEST_ROUNDS` for soak runs.
  package static func count(_ usual: Int) -> Int { wanted ?? usual }
}
