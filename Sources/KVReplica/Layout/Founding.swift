import KVCluster
import KVCore
import KVLinux
import KVStore

/// Manages a host's transition to its first layout. While the hosts decide that layout, writes are blocked as
/// `FoundingHold` specifies.
package struct Founding: Sendable {
  struct State {
    /// Whether the disk has the marker that its values were stored by a standalone host.
    var isMarkedAlone: Bool
    /// Whether writes are blocked for the first layout. `heldAt` is when the block began, and `revokedAt` when it was
    /// last lifted without a layout.
    var hold = FoundingHold()
    var heldAt = Instant.now
    var revokedAt: Instant?
    /// Whether a client has needed the first layout.
    var isLayoutWanted = false
  }

  /// The longest time that a promise alone blocks writes. The proposing host has given up by then.
  private static let promiseTimeout = Duration.seconds(5)
  /// The time after a revoked promise during which this host serves its clients and makes no new promise.
  private static let backoffAfterRevocation = Duration.seconds(15)
  /// The longest time that a client waits for the first layout.
  private static let gracePeriod = Duration.seconds(10)
  /// How often a waiting client checks whether the promise has expired.
  private static let expiryPollInterval = Duration.milliseconds(250)

  let layouts: LayoutStore

  var store: Store { layouts.store }
  var current: CurrentCluster { layouts.current }
  var knownLayout: Layout? { layouts.knownLayout }

  /// Whether a round for the first layout may block this host's writes now. Rounds that fail repeatedly must not keep
  /// the host from serving.
  var mayBlockWrites: Bool {
    layouts.foundingState.withLock { state in
      state.revokedAt.map { Instant.now.since($0) > Self.backoffAfterRevocation } ?? true
    }
  }

  /// Blocks writes after the disk has promised a ballot for the first layout. On return, no write without a layout is
  /// in flight. The caller must hold the layout lock.
  func holdChanges() {
    layouts.foundingState.withLock { state in
      if !state.hold.blocksWrites { state.heldAt = .now }
      state.hold.promise()
    }
    updateHold()
  }

  /// Updates the block on writes after the disk has accepted a layout while it knows no decided one. The caller must
  /// hold the layout lock.
  func holdChanges(until layout: Layout) {
    let hasValues = store.usage.isCounted ? store.usage.total.count.values > 0 : !layouts.wasEmptyAtStartup
    layouts.foundingState.withLock { $0.hold.accept(layout, at: layouts.ownDisk, hasValues: hasValues) }
    updateHold()
  }

  /// Waits until this host may write again, with or without a layout. Returns false if the wait times out or the node
  /// stops.
  package func awaitFounding() async -> Bool {
    let deadline = Instant.after(Self.gracePeriod)
    while store.areSoleOwnerWritesSuspended {
      if isPromiseExpired { await revokePromise() }
      let subscription = Event.Subscription(to: [layouts.holdChanged])
      guard store.areSoleOwnerWritesSuspended, Instant.now < deadline else {
        subscription.cancel()
        return !store.areSoleOwnerWritesSuspended
      }
      let wakeup = await subscription.wait(until: .after(Self.expiryPollInterval), interruptible: true)
      guard wakeup == .ready || wakeup == .timedOut else { return false }
    }
    return true
  }

  private var isPromiseExpired: Bool {
    layouts.foundingState.withLock { $0.hold.isRevocable && Instant.now.since($0.heldAt) > Self.promiseTimeout }
  }

  /// Revokes this host's promise, so that it no longer votes for the promised ballot, and unblocks writes.
  private func revokePromise() async {
    await store.changingLayout {
      guard isPromiseExpired else { return }
      layouts.state.withLock { $0.acceptor.revokePromise() }
      layouts.foundingState.withLock { state in
        state.hold.revoke()
        state.revokedAt = .now
      }
      updateHold()
    }
  }

  func updateHold() {
    store.suspendSoleOwnerWrites(layouts.foundingState.withLock { $0.hold.blocksWrites } && knownLayout == nil)
    layouts.holdChanged.signal()
  }
}
