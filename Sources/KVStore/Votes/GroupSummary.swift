import KVCluster
import KVCore
import KVLinux
import Synchronization

/// A digest of the keys that a disk holds in a group, with the group's tombstones. Owners compare summaries to find
/// copies that differ.
package struct GroupSummary: Sendable {
  /// The maximum number of keys in `deletions`.
  static let deletionsMax = 1000

  package var digest = GroupDigest()
  /// The keys that have tombstones, up to `deletionsMax`.
  package var deletions: [Key] = []

  /// Whether `deletions` has reached its limit, so that the group may have more tombstones.
  package var isFull: Bool { deletions.count >= Self.deletionsMax }

  fileprivate mutating func add(_ key: Key, _ held: AcceptedValue) {
    digest.add(KeyState(key: key, ballot: held.ballot, hasBytes: held.hasBytes), key.slot)
    if held.registerValue.isTombstone, !isFull { deletions.append(key) }
  }
}

/// A cache of the summaries that were computed from the files. An entry is valid until its group changes.
final class GroupSummaries: Sendable {
  private struct CacheEntry {
    let summary: GroupSummary
    let changeStamp: StoreUsage.ChangeStamp
  }

  private let entriesByGroup = Mutex<[Int: CacheEntry]>([:])

  func summary(of group: Int, _ usage: StoreUsage) -> GroupSummary? {
    guard let kept = entriesByGroup.withLock({ $0[group] }), usage.isUnchanged(shard: group, since: kept.changeStamp)
    else {
      return nil
    }
    return kept.summary
  }

  func keep(_ summary: GroupSummary, of group: Int, since changeStamp: StoreUsage.ChangeStamp) {
    entriesByGroup.withLock { $0[group] = CacheEntry(summary: summary, changeStamp: changeStamp) }
  }
}

/// Queries for comparing the contents of disks.
extension GroupFiles {
  /// Returns a group's summary. The files are read only if neither the index nor the cache has it.
  package func summary(of group: Int) async throws(StoreError) -> GroupSummary {
    try await files.perform { () async throws(StoreError) in
      await indexer.refreshIndex(of: group)
      if let summary = indexer.indexedSummary(of: group) ?? summaries.summary(of: group, indexer.usage) {
        return summary
      }
      return try await summarize(group)
    }
  }

  private func summarize(_ group: Int) async throws(StoreError) -> GroupSummary {
    let changeStamp = indexer.usage.changeStamp(shard: group)
    var summary = GroupSummary()
    // An unreadable file is omitted, so the other owners report its key as missing here. Such a summary is not cached.
    var isWhole = true
    do throws(SystemError) {
      var walk = try Walk(values: dataDirectory.values, shard: ValuePath.shards[group])
      while let entry = walk.next() {
        switch entry {
        case .value(let key, let place, let name):
          guard key.slot.group == group else { continue }
          do throws(StoreError) {
            guard let held = try await acceptedValue(name, in: place.directory, of: key) else { continue }
            summary.add(key, held)
          } catch {
            isWhole = false
          }
          if IOExecutor.isTimeSliceOver { await IOExecutor.pause() }
        case .stray: continue
        // Skipping the entry would make the group appear to have fewer keys.
        case .unreadable(let path, let error): throw error.addingPath(path)
        }
      }
    } catch {
      throw .failed(error)
    }
    if isWhole { summaries.keep(summary, of: group, since: changeStamp) }
    return summary
  }

  private func acceptedValue(_ name: String, in directory: borrowing Directory, of key: Key) async throws(StoreError)
    -> AcceptedValue?
  {
    let file: File?
    do throws(SystemError) { file = try directory.openFile(name) } catch { throw .failed(error) }
    guard let file else { return nil }
    return try await indexer.records.acceptedValue(file, of: key)
  }

  /// Returns the keys for which this disk is behind the given states of another disk. Unreadable keys are included, so
  /// that their repair reports the error.
  package func keys(of group: Int, laggingBehind others: [KeyState]) async -> [Key] {
    await files.perform {
      var keys: [Key] = []
      for other in indexer.statesDifferingFromIndex(others, of: group) ?? others {
        if (try? await other.isAhead(of: indexer.records.acceptedValue(other.key))) ?? true { keys.append(other.key) }
        // Note the key, so that the index is corrected if it caused the difference.
        indexer.index.note(other.key)
        if indexer.index.isBehind { indexer.update() }
      }
      return keys
    }
  }

  /// Returns up to `limit` states of the keys after `last` in the selected slots, and whether this is the last page.
  package func states(
    of group: Int, in slots: SlotSet, behind last: Key?, limit: Int
  ) async throws(StoreError) -> (page: [KeyState], isLast: Bool) {
    try await files.perform { () async throws(StoreError) in
      await indexer.refreshIndex(of: group)
      if let states = indexer.indexedStates(of: group, where: slots.contains) {
        let rest = states.drop { state in last.map { !$0.bytes.lexicographicallyPrecedes(state.key.bytes) } ?? false }
        return (Array(rest.prefix(limit)), rest.count <= limit)
      }
      var page: [KeyState] = []
      for key in try keys(of: group, behind: last, where: { slots.contains($0) }) {
        guard page.count < limit else { return (page, false) }
        // Unreadable files are omitted, as they are from the summary.
        guard let held = (try? await indexer.records.acceptedValue(key)) ?? nil else { continue }
        page.append(KeyState(key: key, ballot: held.ballot, hasBytes: held.hasBytes))
      }
      return (page, true)
    }
  }
}
