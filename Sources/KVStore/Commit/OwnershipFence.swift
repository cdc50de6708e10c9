import KVCluster
import KVCore
import KVLinux
import Synchronization

/// Which groups of keys this node decides about alone, and since when. What it does alone is done under the lock of the key,
/// where it looks here: so nothing that began alone is done any more once the group has other owners.
package final class OwnershipFence: Sendable {
  private struct State {
    var gates = [GroupOwnership](repeating: .alone, count: ValuePath.shards.count)
    /// Whether nothing is done alone for a moment, whatever the gates say.
    var isHeld = false
  }

  private let state = Mutex(State())

  var isHeld: Bool { state.withLock { $0.isHeld } }

  /// Whether this node has decided about the group alone ever since the epoch.
  func isAlone(_ group: Int, since epoch: UInt64) -> Bool {
    state.withLock { !$0.isHeld && $0.gates[group] == GroupOwnership(epoch: epoch, isShared: false) }
  }

  func isShared(_ group: Int) -> Bool { state.withLock { $0.gates[group].isShared } }

  func hold(_ isHeld: Bool) { state.withLock { $0.isHeld = isHeld } }

  func set(_ new: [GroupOwnership]) {
    precondition(new.count == ValuePath.shards.count, "each group has a gate")
    state.withLock { $0.gates = new }
  }
}

extension Store {
  /// Whether this node has decided about the key alone ever since the epoch.
  package func isAlone(_ key: Key, since epoch: UInt64) -> Bool { gates.isAlone(key.slot.group, since: epoch) }

  /// Sets the ownership of each group. When this returns, nothing is under way that began under the old gates of those
  /// that differ.
  package func set(_ gates: [GroupOwnership]) {
    let isVoting = gates.contains { $0.isShared }
    if isVoting { syncForVotes() }
    self.gates.set(gates)
    passCommits()
    if !isVoting { _ = syncs.set(isVoting: false) }
  }

  /// Makes durable what was stored without that (Durability=relaxed), and all that comes from now on: other hosts are about to rely
  /// on what this disk votes. That may take long, once. After a failure the disk votes no more.
  package func prepareToVote() async { await threads.perform { syncForVotes() } }

  private func syncForVotes() {
    // The call that comes second waits for the first.
    preparation.withLock { _ in
      guard syncs.set(isVoting: true) else { return }
      passCommits()
      _ = try? syncs.all(of: dataDirectory.values)
    }
  }

  /// Whether writes that need no other node wait, while the hosts agree on the owners of keys.
  package var isHeld: Bool { gates.isHeld }

  /// Has the node do nothing alone, or go on. When this returns, no change is under way that began before a hold.
  package func hold(_ isHeld: Bool) {
    guard isHeld != gates.isHeld else { return }
    gates.hold(isHeld)
    if isHeld { passCommits() }
  }

  /// Waits until every change that has looked whether it may be made is made.
  package func passCommits() { files.locks.passAll() }
}
