import KVCluster
import KVCore
import KVLinux
import KVStore
import Logging

/// The worker that repairs the keys of the `RepairQueue` when they are due.
struct BacklogWorker: Worker {
  private let layouts: LayoutStore
  private let store: Store
  private let repair: KeyRepair
  private(set) var pace = RepairLoop.shortestPause

  init(_ repair: KeyRepair, layouts: LayoutStore, store: Store) {
    (self.repair, self.layouts, self.store) = (repair, layouts, store)
  }

  private var record: RepairStatus { repair.record }

  var events: [Event] { [layouts.changes, record.queue.changes] }
  var delay: Duration { RepairLoop.shortestPause }

  mutating func step() async {
    await retryIfSpaceAvailable()
    while !Task.isCancelled, let layout = layouts.knownLayout, layout.isReplicated, layouts.mayVote,
      let key = record.queue.popDue(silent: layouts.silentMembers(of: layout))
    {
      await attemptRepair(at: key, layout)
    }
    if layouts.knownLayout?.isReplicated == false { record.queue.withBacklog { $0 = RepairBacklog() } }
    noteSilentHosts()
    // A key stays overdue while the disk has no vote, and regaining the vote does not always signal an event.
    pace = record.queue.withBacklog { $0.nextDue }.map(RepairLoop.pause(until:)) ?? Self.idlePace
  }

  private func retryIfSpaceAvailable() async {
    guard record.lackingSpaceCount > 0, let roomBytes = await store.freeSpace.availableBytes() else { return }
    record.queue.withBacklog { $0.resumeWithFreeSpace(for: roomBytes, at: .now) }
  }

  private func attemptRepair(at key: Key, _ layout: Layout) async {
    let outcome = await repair.repair(key, layout)
    record.lastFailureReason = failureReason(outcome, layout)
    let news = record.queue.withBacklog { $0.finish(key, outcome, at: .now) }
    // Wake the other workers, because this one may be busy with a large value when the key is due again.
    record.queue.changes.signal()
    guard let news else { return }
    repair.logger.warning("cannot repair the copies of a key, will retry: \(news)", metadata: ["key": "\(key)"])
  }

  /// Records silent hosts as the obstacle. A key that waits for a silent host is not attempted, so no attempt would
  /// report the reason.
  private func noteSilentHosts() {
    guard let layout = layouts.knownLayout, record.lastFailureReason == nil, record.staleKeyCount > 0,
      let reason = failureReason(.waiting(for: Array(layouts.silentMembers(of: layout))), layout)
    else { return }
    record.lastFailureReason = reason
  }

  private func failureReason(_ outcome: KeyRepair.Outcome, _ layout: Layout) -> String? {
    switch outcome {
    case .done, .notBefore: return nil
    case .failed(let reason), .lacksRoom(_, let reason): return reason
    case .waiting(let members):
      let members = Set(members)
      let names = layout.members.filter { members.contains($0.member) }.map(\.name)
      return names.isEmpty ? nil : "no answer from \(names.joined(separator: ", "))"
    }
  }
}

extension RepairStatus {
  /// Queues the key for another attempt unless its repair is done. Returns whether it was queued.
  func requeue(_ key: Key, _ outcome: KeyRepair.Outcome) -> Bool {
    let now = Instant.now
    let (kind, due): (RepairBacklog.Kind, Instant)
    var waitingFor: Set<Member> = []
    switch outcome {
    case .done: return false
    case .notBefore(let time): (kind, due) = (.deleted, time)
    case .waiting(let members):
      (kind, due) = (.behind, now.advanced(by: RepairBacklog.firstPause))
      waitingFor = Set(members)
    case .failed, .lacksRoom: (kind, due) = (.behind, now.advanced(by: RepairBacklog.firstPause))
    }
    queue.withBacklog { $0.note(key, kind, at: now, due: due, waitingFor: waitingFor) }
    queue.changes.signal()
    return true
  }
}
