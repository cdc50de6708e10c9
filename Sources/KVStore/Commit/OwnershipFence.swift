import KVCluster
import KVCore
import KVLinux
import Synchronization

/// Records which groups of keys this node decides alone, without votes, and since which epoch. Every such write checks
/// the fence under the key's lock, so a write that began under sole ownership cannot take effect once the group has
/// other owners.
package final class OwnershipFence: Sendable {
  private struct State {
    var gates = [GroupOwnership](repeating: .standalone, count: ValuePath.shards.count)
    /// Whether all writes without votes are suspended, regardless of `gates`.
    var isHeld = false
  }

  private let state = Mutex(State())

  var areSoleOwnerWritesSuspended: Bool { state.withLock { $0.isHeld } }

  /// Returns whether this node has been the group's sole owner ever since the epoch, and its writes are not suspended.
  func isSoleOwner(_ group: Int, since epoch: UInt64) -> Bool {
    state.withLock { !$0.isHeld && $0.gates[group] == GroupOwnership(epoch: epoch, isShared: false) }
  }

  func isShared(_ group: Int) -> Bool { state.withLock { $0.gates[group].isShared } }

  func suspendSoleOwnerWrites(_ isHeld: Bool) { state.withLock { $0.isHeld = isHeld } }

  func set(_ new: [GroupOwnership]) {
    precondition(new.count == ValuePath.shards.count, "each group has a gate")
    state.withLock { $0.gates = new }
  }
}

extension Store {
  /// Returns whether this node has been the key's sole owner ever since the epoch, and its writes are not suspended.
  package func isSoleOwner(_ key: Key, since epoch: UInt64) -> Bool {
    ownershipFence.isSoleOwner(key.slot.group, since: epoch)
  }

  /// Sets the ownership of each group. When this returns, no change that passed the old fence is still in progress.
  package func set(_ gates: [GroupOwnership]) {
    let isVoting = gates.contains { $0.isShared }
    if isVoting { syncForVotes() }
    self.ownershipFence.set(gates)
    waitForCommitsInFlight()
    if !isVoting { _ = syncs.set(isVoting: false) }
  }

  /// Makes all earlier and future writes durable even with `Durability=relaxed`, because other hosts are about to rely
  /// on this disk's votes. The first call may take long. If the sync fails, the disk stops voting.
  package func prepareToVote() async { await threads.perform { syncForVotes() } }

  private func syncForVotes() {
    // The lock makes a second caller wait until the first caller's sync has finished.
    votePreparationLock.withLock { _ in
      guard syncs.set(isVoting: true) else { return }
      waitForCommitsInFlight()
      _ = try? syncs.syncFileSystem(of: dataDirectory.values)
    }
  }

  /// Whether writes that this node would decide alone are suspended, while the hosts agree on the owners of keys.
  package var areSoleOwnerWritesSuspended: Bool { ownershipFence.areSoleOwnerWritesSuspended }

  /// Suspends or resumes the writes that this node decides alone. When a suspension returns, no earlier change is still
  /// in progress.
  package func suspendSoleOwnerWrites(_ isHeld: Bool) {
    guard isHeld != ownershipFence.areSoleOwnerWritesSuspended else { return }
    ownershipFence.suspendSoleOwnerWrites(isHeld)
    if isHeld { waitForCommitsInFlight() }
  }

  /// Waits until every change that has already passed the fence has been applied.
  package func waitForCommitsInFlight() { files.locks.waitForCurrentHolders() }
}
