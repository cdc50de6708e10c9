import KVCore
import KVHTTP

/// The keys that a follower cannot copy, as its last successful pass has found them. The file `skipped` lists them.
struct SkippedKeys {
  private static let shownMax = 5

  private let directory: FollowerDirectory
  private let accepted: Set<[UInt8]>
  /// The reasons by key. Until a pass has succeeded, the keys are those of the file and have no reasons.
  private var reasons: [[UInt8]: String]
  /// The number of keys, which may be more than are named.
  private(set) var count: Int

  init(in directory: FollowerDirectory) throws(CommandError) {
    (self.directory, accepted) = (directory, try directory.readKeys(.accepted))
    reasons = Dictionary(uniqueKeysWithValues: try directory.readKeys(.skipped).map { ($0, "") })
    count = reasons.count
  }

  var unacceptedCount: Int { count - reasons.keys.count(where: accepted.contains) }

  /// Names the first few keys, those that are not accepted first.
  var lines: [String] {
    let keys = reasons.keys.sorted { $0.lexicographicallyPrecedes($1) }
    let shown = (keys.filter { !accepted.contains($0) } + keys.filter(accepted.contains)).prefix(Self.shownMax)
    let rest = "not copied: \(count - shown.count) more, in the follower's file \(directory.path(of: .skipped))"
    return shown.map { key in
      let reason = reasons[key].flatMap { $0.isEmpty ? nil : ": \($0)" } ?? ""
      return "not copied: \(PrintableText.shortened(PrintableText.escape(key), to: 80))\(reason)"
    } + (count > shown.count ? [rest] : [])
  }

  /// Takes over the count that an earlier follower has reported, which may have run on another host.
  mutating func assumeAtLeast(_ reportedCount: Int) { count = max(count, reportedCount) }

  /// Records the findings of a pass. A key that the pass has left to a background copy `isUndecided`, and stays listed.
  mutating func update(from tally: ImportTally, isUndecided: ([UInt8]) -> Bool) throws(CommandError) {
    let kept = reasons.filter { tally.unimportableKeys[$0.key] == nil && isUndecided($0.key) }
    let found = tally.unimportableKeys.merging(kept) { new, _ in new }
    if found != reasons { try directory.writeKeys(.skipped, found) }
    (reasons, count) = (found, tally.unimportableKeyCount + kept.count)
  }
}
