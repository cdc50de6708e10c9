/// Computes the time up to which a second site is complete while large values are copied in the background, across
/// passes. Times are in milliseconds since 1970.
///
/// A key is *covered* up to a time if every write to it that was acknowledged before that time has been copied or
/// superseded. A successful pass covers all keys up to its start, except those that it leaves to a background copy.
package struct CopyBacklog: Sendable {
  /// The coverage of a key that has never been complete.
  private static let never = Int64.min

  /// The start of the last successful pass, and the coverage of the keys that it left behind.
  private var lastPass: (start: Int64, behind: [[UInt8]: Int64]) = (never, [:])
  /// The same for the pass that is running.
  private var pass: (start: Int64, behind: [[UInt8]: Int64]) = (never, [:])
  /// The start of each running copy, and whether it began in the running pass.
  private var running: [[UInt8]: (start: Int64, isOfPass: Bool)] = [:]

  package init() {}

  package var runningCount: Int { running.count }

  /// The number of keys that the running pass has left to background copies, and that are not complete yet.
  package var behindCount: Int { pass.behind.count }

  package func isRunning(_ key: [UInt8]) -> Bool { running[key] != nil }

  package func isBehind(_ key: [UInt8]) -> Bool { pass.behind[key] != nil }

  package mutating func beginPass(at start: Int64) {
    running = running.mapValues { ($0.start, false) }
    pass = (start, Dictionary(uniqueKeysWithValues: running.keys.map { ($0, coverage(of: $0)) }))
  }

  /// Records the start of a copy, which must list its key after `start`.
  package mutating func beginCopy(of key: [UInt8], at start: Int64) {
    running[key] = (start, true)
    pass.behind[key] = pass.behind[key] ?? coverage(of: key)
  }

  package mutating func endCopy(of key: [UInt8], isComplete: Bool) {
    guard let copy = running.removeValue(forKey: key), isComplete else { return }
    pass.behind[key] = copy.isOfPass ? nil : copy.start
    if lastPass.behind[key] != nil { lastPass.behind[key] = copy.start }
  }

  /// Records that the pass has succeeded for all keys that it has not left to a copy. Returns the time up to which the
  /// site is complete; nil if some key has never been.
  package mutating func endSuccessfulPass() -> Int64? {
    lastPass = pass
    let time = pass.behind.values.reduce(pass.start, min)
    return time == Self.never ? nil : time
  }

  private func coverage(of key: [UInt8]) -> Int64 { lastPass.behind[key] ?? lastPass.start }
}
