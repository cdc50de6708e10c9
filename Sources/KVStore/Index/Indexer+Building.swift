import KVCore
import KVLinux
import Synchronization

/// Deciding which groups of the index are compared with their files, and when.
extension Indexer {
  /// The longest time between two comparisons of a group. Regular comparisons find files that were added, changed or
  /// removed by hand.
  private static let comparisonIntervalNanosecondsMax: Int64 = 7 * 24 * 3600 * 1_000_000_000

  /// Compares all groups that are missing from the index or suspect, at full speed. An unreadable file does not prevent
  /// the others from being listed.
  package func build() async throws(SystemError) {
    let hadFailed = index.failure != nil
    try index.replaceFailedMap()
    // If a replacement map breaks while it is being filled, treat the failure as permanent.
    defer {
      index.state.withLock {
        if hadFailed, case .broken(let reason) = $0.condition { $0.condition = .failed(reason: reason) }
      }
    }
    var hiddenCount = 0
    for group in ValuePath.shards.indices where !Task.isCancelled {
      await IOExecutor.pause()
      guard let error = await compareIfNeeded(group) else { continue }
      hiddenCount += 1
      // If a group's directory is missing, or no directory can be read, the disk itself is missing.
      guard error.isAbsent || hiddenCount == ValuePath.shards.count else { continue }
      if let map = index.state.withLock({ $0.map }) { index.fail(.failed(reason: "\(error)"), map) }
      throw error
    }
  }

  /// Returns the group that is most in need of a background comparison, if any. A group is due if it is suspect, if
  /// `kvctl compress` has run, or if its last comparison is a week old.
  package func groupDueForComparison(atNanoseconds now: Int64 = Instant.wallNanoseconds) -> Int? {
    let packedAt = packedAtNanoseconds
    let groups = index.state.withLock { $0.groups }
    let due = groups.indices.compactMap { number -> (comparedAt: Int64, number: Int)? in
      guard let record = groups[number].record else { return nil }
      let isOld = abs(now - record.comparedAtNanoseconds) >= Self.comparisonIntervalNanosecondsMax
      let isDue = groups[number].isSuspect || isOld || record.packedAtNanoseconds != packedAt
      return isDue ? (groups[number].isSuspect ? .min : record.comparedAtNanoseconds, number) : nil
    }
    return due.min { $0 < $1 }?.number
  }

  /// Compares a group with its files, and pauses for `restFactor` times as long as it works.
  package func compareIndex(of group: Int, restFactor: Int = 0) async {
    _ = await index.comparisons.withLock(of: group) {
      var comparison = IndexComparison(self, group: group, restFactor: restFactor)
      return await comparison.run()
    }
  }

  /// Brings the index up to date for a group, if possible. If the index still cannot answer queries, the caller reads
  /// the files.
  package func refreshIndex(of group: Int) async {
    await files.perform {
      update()
      detectExternalChanges(of: [group])
      // An unreadable directory is left for `build` to handle.
      guard (try? dataDirectory.values.status(of: ValuePath.shards[group])) != nil else { return }
      _ = await compareIfNeeded(group)
    }
  }

  /// Compares a group if it is missing from the index or suspect. Returns the error if its directory cannot be read.
  private func compareIfNeeded(_ group: Int) async -> SystemError? {
    let isNeeded = { self.index.state.withLock { $0.map != nil && $0.groups[group].needsComparison } }
    guard isNeeded() else { return nil }
    return await index.comparisons.withLock(of: group) { () async -> SystemError? in
      guard isNeeded() else { return nil }
      var comparison = IndexComparison(self, group: group, restFactor: 0)
      return await comparison.run()
    } ?? nil
  }

  /// Marks a group as suspect if one of its unreadable files or directories has become readable or is gone.
  package func retryUnreadable() {
    let groups = index.state.withLock { $0.groups }
    index.markForComparison(groups.indices.filter { hasAnyBecomeReadable(groups[$0].unreadable) })
  }

  /// When `kvctl compress` last exchanged a file, in nanoseconds since 1970; 0 if it never has.
  var packedAtNanoseconds: Int64 { (try? dataDirectory.root.status(of: StoreName.packing))?.modifiedAtNanoseconds ?? 0 }
}
