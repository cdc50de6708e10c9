import KVCore
import KVLinux
import Synchronization

/// Which groups of the index are compared with their files, and when.
extension Indexer {
  /// How long a group goes without a comparison: files may be put in, changed or taken out by hand.
  private static let comparedAgeNanosecondsMax: Int64 = 7 * 24 * 3600 * 1_000_000_000

  /// Compares the groups that the index lacks or suspects, at full speed. A file that cannot be read does not keep the others
  /// from being listed.
  package func build() async throws(SystemError) {
    let hadFailed = index.failure != nil
    try index.mend()
    // A new map that breaks while it is filled is a lasting failure.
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
      // If the directory is missing, or none can be read, the disk itself is missing.
      guard error.isAbsent || hiddenCount == ValuePath.shards.count else { continue }
      if let map = index.state.withLock({ $0.map }) { index.fail(.failed(reason: "\(error)"), map) }
      throw error
    }
  }

  /// A group that is to be compared at leisure: it is suspect, a packer has run, or its last comparison is a week old.
  package func groupDueForComparison(atNanoseconds now: Int64 = Instant.wallNanoseconds) -> Int? {
    let packedAt = packedAtNanoseconds
    let groups = index.state.withLock { $0.groups }
    let due = groups.indices.compactMap { number -> (comparedAt: Int64, number: Int)? in
      guard let record = groups[number].record else { return nil }
      let isOld = abs(now - record.comparedAtNanoseconds) >= Self.comparedAgeNanosecondsMax
      let isDue = groups[number].isSuspect || isOld || record.packedAtNanoseconds != packedAt
      return isDue ? (groups[number].isSuspect ? .min : record.comparedAtNanoseconds, number) : nil
    }
    return due.min { $0 < $1 }?.number
  }

  /// Compares a group with its files, and rests so many times as long as it works.
  package func compareIndex(of group: Int, restFactor: Int = 0) async {
    _ = await index.comparisons.withTurn(of: group) {
      var comparison = IndexComparison(self, group: group, restFactor: restFactor)
      return await comparison.run()
    }
  }

  /// Makes the index fit to answer for a group, if it can be. Otherwise the caller reads the files.
  package func prepare(of group: Int) async {
    await files.perform {
      update()
      lookAtDirectories(of: [group])
      // `build` judges a directory that cannot be read.
      guard (try? dataDirectory.values.status(of: ValuePath.shards[group])) != nil else { return }
      _ = await compareIfNeeded(group)
    }
  }

  /// Returns why the group's directory cannot be read.
  private func compareIfNeeded(_ group: Int) async -> SystemError? {
    let isNeeded = { self.index.state.withLock { $0.map != nil && $0.groups[group].needsComparison } }
    guard isNeeded() else { return nil }
    return await index.comparisons.withTurn(of: group) { () async -> SystemError? in
      guard isNeeded() else { return nil }
      var comparison = IndexComparison(self, group: group, restFactor: 0)
      return await comparison.run()
    } ?? nil
  }

  /// Suspects the groups with a file or directory that could not be read, and can be by now or is gone.
  package func retryUnreadable() {
    let groups = index.state.withLock { $0.groups }
    index.suspect(groups.indices.filter { hasReadable(groups[$0].unreadable) })
  }

  /// When a packer last exchanged a file; 0 if none has.
  var packedAtNanoseconds: Int64 { (try? dataDirectory.root.status(of: StoreName.packing))?.modifiedAtNanoseconds ?? 0 }
}
