import KVCore
import KVHTTP
import KVLinux
import KVReplica
import KVStore
import Logging

/// A worker that imports into the cluster the values that this host stored before it joined. Each file is removed once
/// it has been handled, so a restarted process continues with the rest.
struct JoiningWorker: Worker {
  /// The number of values that are imported concurrently. Imports of small values spend most of their time waiting for
  /// disks.
  private static let concurrentImportsMax = 8
  /// After this many consecutive values could not be stored, their owner is assumed to be down and the worker moves on
  /// to the next group.
  private static let obstructedMax = 8
  /// The delay before the next pass after an incomplete pass.
  private static let retryPause = Duration.seconds(5)
  /// The maximum age of the count of waiting files. They are counted again because an administrator may add or remove
  /// some.
  private static let countAgeMax = Duration.seconds(60)
  /// Two changes to a directory within this interval may have the same change time.
  private static let changeTimeResolutionNanoseconds: Int64 = 1_000_000_000

  let store: Store
  let current: CurrentCluster
  let intake: Intake
  let record: PendingImports
  let logger: Logger
  /// Signalled by the first layout, which leaves values to be imported.
  let events: [Event]
  private let idlePace: Duration
  private let keyLocks = KeyLocks()
  private var notBefore = Instant.now
  private var countedAt: Instant?
  private var refusedDirectoryChangeTime: Int64?

  init(
    store: Store, current: CurrentCluster, intake: Intake, record: PendingImports, logger: Logger,
    events: [Event], idlePace: Duration = .seconds(2)
  ) {
    (self.store, self.current, self.intake, self.record) = (store, current, intake, record)
    (self.logger, self.events, self.idlePace) = (logger, events, idlePace)
  }

  /// The worker polls, because `kvctl adopt` adds files without notifying the node.
  var pace: Duration { record.waitingCount > 0 ? .milliseconds(500) : idlePace }
  var delay: Duration { .milliseconds(250) }

  mutating func step() async {
    do throws(SystemError) {
      try countRefused()
      let beginnings = record.additionCount
      let groups = try store.holdingDirectories.groups(in: StoreName.joining)
      guard !groups.isEmpty else {
        countedAt = nil
        return record.markAllImported(since: beginnings)
      }
      try await countWaiting(groups)
      guard isReady, Instant.now >= notBefore else { return }
      try await importValues(groups)
    } catch {
      notBefore = .after(Self.retryPause)
      record.lastImportFailure = "\(error)"
    }
  }

  /// Imports the key's value immediately if one is waiting. Returns false if the value may still be waiting afterwards.
  func importNow(_ key: Key) async -> Bool {
    do throws(SystemError) {
      guard isReady, let found = try await store.holdingDirectories.place(of: key, in: StoreName.joining) else {
        return true
      }
      return await store.runIncomingTransfer(from: .cluster) { await importValues(key, found.name, in: found.place) }
    } catch {
      // A value may still be waiting.
      record.lastImportFailure = "\(error)"
      return false
    }
  }

  /// Whether values can be imported: either there is a cluster to receive them, or this host is standalone.
  private var isReady: Bool {
    let cluster = current.value
    if cluster.topology.layout != nil { return !cluster.topology.isGivenUp }
    return cluster.configuration.peers.isEmpty
  }

  private mutating func importValues(_ groups: [Int]) async throws(SystemError) {
    let before = record.refusedCount
    record.lastImportFailure = nil
    var isWhole = true
    for group in groups where !Task.isCancelled {
      let isDone = try await importValues(group)
      isWhole = isWhole && isDone
    }
    try store.holdingDirectories.pruneJoining()
    guard isWhole, !Task.isCancelled else { return notBefore = .after(Self.retryPause) }
    // The change time of a group's directory does not show that a long key was added or removed.
    (countedAt, refusedDirectoryChangeTime) = (nil, nil)
    try countRefused()
    let refusedCount = record.refusedCount - before
    logger.notice(
      "the cluster has taken what this host stored before it joined, as far as it can",
      metadata: ["refused": "\(max(refusedCount, 0))"])
  }

  /// Imports the values of one group. Returns false if some of them must be retried.
  private func importValues(_ group: Int) async throws(SystemError) -> Bool {
    guard var walk = try store.holdingDirectories.walk(group, in: StoreName.joining) else { return true }
    return await withTaskGroup(of: Bool.self) { tasks in
      var (running, obstructed, isWhole) = (0, 0, true)
      while !Task.isCancelled, obstructed < Self.obstructedMax, let entry = walk.next() {
        guard let (key, place, name) = value(entry) else {
          if case .unreadable = entry { isWhole = false }
          continue
        }
        if running == Self.concurrentImportsMax, let isDone = await tasks.next() {
          running -= 1
          obstructed = isDone ? 0 : obstructed + 1
          isWhole = isWhole && isDone
        }
        tasks.addTask { await importValues(key, name, in: place) }
        running += 1
      }
      for await isDone in tasks { isWhole = isWhole && isDone }
      return isWhole && obstructed < Self.obstructedMax
    }
  }

  /// Returns the key and location of the entry if it is a value. A stray file that was moved along with its directory
  /// is set aside.
  private func value(_ entry: Walk.Entry) -> (Key, Walk.Place, name: String)? {
    switch entry {
    case .value(let key, let place, let name): return (key, place, name)
    case .stray(let place, let name):
      do throws(SystemError) { try store.holdingDirectories.putAside(name, in: place) } catch {
        record.lastImportFailure = "\(error)"
      }
    case .unreadable(let path, let error):
      record.lastImportFailure = "\(PrintableText.escape(Array(path.joined(separator: "/").utf8))): \(error)"
    }
    return nil
  }

  /// Imports one value. Returns false if it must be retried.
  private func importValues(_ key: Key, _ name: String, in place: Walk.Place) async -> Bool {
    let isDone = await keyLocks.withLock(of: key) { () async -> Bool in
      let outcome = await PendingImports.$isImporting.withValue(true) {
        await intake.importValue(key, name, in: place, of: store)
      }
      do throws(SystemError) {
        switch outcome {
        case .imported, .gone: try await store.holdingDirectories.removeStored(name, in: place)
        case .outdated: try store.holdingDirectories.putAside(name, of: key, in: place)
        case .refused(let reason): try store.holdingDirectories.refuse(key, name, in: place, because: reason.rawValue)
        case .obstructed(let reason):
          record.lastImportFailure = reason
          return false
        }
      } catch {
        record.lastImportFailure = "\(error)"
        return false
      }
      record.decrementWaitingCount()
      return true
    }
    return isDone ?? false
  }

  private mutating func countWaiting(_ groups: [Int]) async throws(SystemError) {
    if let countedAt, Instant.now.since(countedAt) < Self.countAgeMax { return }
    var count = 0
    for group in groups {
      count += try store.holdingDirectories.joiningCount(of: group)
      await IOExecutor.pause()
    }
    record.updateWaitingCount(count)
    countedAt = .now
  }

  private mutating func countRefused() throws(SystemError) {
    let changedAt = try store.holdingDirectories.lastChange(in: StoreName.refused)
    guard changedAt != refusedDirectoryChangeTime else { return }
    record.refusedCounts = try changedAt == nil ? [:] : store.holdingDirectories.refusalCountsByReason()
    // A further change with the same timestamp would go unnoticed, so a very recent timestamp is not remembered.
    let isSettled = changedAt.map { Instant.wallNanoseconds - $0 > Self.changeTimeResolutionNanoseconds } ?? true
    refusedDirectoryChangeTime = isSettled ? changedAt : nil
  }
}
