import KVCluster
import KVCore
import KVLinux
import Synchronization

/// What a disk holds of a group, in short.
package struct GroupSummary: Sendable {
  /// How many deletions are named.
  static let deletionsMax = 1000

  package var digest = GroupDigest()
  /// Keys that were deleted, some of them if there are many.
  package var deletions: [Key] = []

  /// Whether there may be more of them.
  package var isFull: Bool { deletions.count >= Self.deletionsMax }

  fileprivate mutating func add(_ key: Key, _ held: AcceptedVersion) {
    digest.add(KeyState(key: key, ballot: held.ballot, hasBytes: held.hasBytes), key.slot)
    if held.descriptor.isTombstone, !isFull { deletions.append(key) }
  }
}

/// The summaries that were read from the files, of groups that have not changed since.
final class GroupSummaries: Sendable {
  private struct Kept {
    let summary: GroupSummary
    let changeStamp: StoreUsage.ChangeStamp
  }

  private let kept = Mutex<[Int: Kept]>([:])

  func summary(of group: Int, _ usage: StoreUsage) -> GroupSummary? {
    guard let kept = kept.withLock({ $0[group] }), usage.isUnchanged(shard: group, since: kept.changeStamp) else {
      return nil
    }
    return kept.summary
  }

  func keep(_ summary: GroupSummary, of group: Int, since changeStamp: StoreUsage.ChangeStamp) {
    kept.withLock { $0[group] = Kept(summary: summary, changeStamp: changeStamp) }
  }
}

/// What those need who compare what disks hold.
extension GroupFiles {
  /// What a group holds, in short. Its files are read only if the index cannot answer for it.
  package func summary(of group: Int) async throws(StoreError) -> GroupSummary {
    try await files.perform { () async throws(StoreError) in
      await indexer.prepare(of: group)
      if let summary = indexer.indexedSummary(of: group) ?? summaries.summary(of: group, indexer.usage) {
        return summary
      }
      return try await summarize(group)
    }
  }

  private func summarize(_ group: Int) async throws(StoreError) -> GroupSummary {
    let changeStamp = indexer.usage.changeStamp(shard: group)
    var summary = GroupSummary()
    // A file that cannot be read is left out, so that the other owners report its key as missing here. The next call tries again.
    var isWhole = true
    do throws(SystemError) {
      var walk = try Walk(values: dataDirectory.values, shard: ValuePath.shards[group])
      while let entry = walk.next() {
        switch entry {
        case .value(let key, let place, let name):
          guard key.slot.group == group else { continue }
          do throws(StoreError) {
            guard let held = try await held(name, in: place.directory, of: key) else { continue }
            summary.add(key, held)
          } catch {
            isWhole = false
          }
          if IOExecutor.turnIsOver { await IOExecutor.pause() }
        case .stray: continue
        // Without it the group would look as if it held less.
        case .unreadable(let path, let error): throw error.naming(path)
        }
      }
    } catch {
      throw .failed(error)
    }
    if isWhole { summaries.keep(summary, of: group, since: changeStamp) }
    return summary
  }

  private func held(_ name: String, in directory: borrowing Directory, of key: Key) async throws(StoreError)
    -> AcceptedVersion?
  {
    let file: File?
    do throws(SystemError) { file = try directory.openFile(name) } catch { throw .failed(error) }
    guard let file else { return nil }
    return try await indexer.records.held(file, of: key)
  }

  /// The keys of a group of which this disk holds less than another. One that cannot be read counts too: its repair says what is
  /// wrong.
  package func keys(of group: Int, laggingBehind others: [KeyState]) async -> [Key] {
    await files.perform {
      var keys: [Key] = []
      for other in indexer.unindexed(others, of: group) ?? others {
        if (try? await other.isAhead(of: indexer.records.held(other.key))) ?? true { keys.append(other.key) }
        // If the index is what differs, it does so no more.
        indexer.index.note(other.key)
        if indexer.index.isBehind { indexer.update() }
      }
      return keys
    }
  }

  /// What a disk holds of the keys of some slots behind one, a page of them, and whether it is the last.
  package func states(
    of group: Int, in slots: SlotSet, behind last: Key?, limit: Int
  ) async throws(StoreError) -> (page: [KeyState], isLast: Bool) {
    try await files.perform { () async throws(StoreError) in
      await indexer.prepare(of: group)
      if let states = indexer.indexedStates(of: group, where: slots.contains) {
        let rest = states.drop { state in last.map { !$0.bytes.lexicographicallyPrecedes(state.key.bytes) } ?? false }
        return (Array(rest.prefix(limit)), rest.count <= limit)
      }
      var page: [KeyState] = []
      for key in try keys(of: group, behind: last, where: { slots.contains($0) }) {
        guard page.count < limit else { return (page, false) }
        // What cannot be read is left out, as from the summary.
        guard let held = (try? await indexer.records.held(key)) ?? nil else { continue }
        page.append(KeyState(key: key, ballot: held.ballot, hasBytes: held.hasBytes))
      }
      return (page, true)
    }
  }
}
