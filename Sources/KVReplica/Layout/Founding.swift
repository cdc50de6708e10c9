import KVCluster
import KVCore
import KVLinux
import KVStore

/// A host's way to its first layout. While the hosts decide on that, it holds changes back, as `FoundingHold` says.
package struct Founding: Sendable {
  struct State {
    /// Whether the disk says that its values were stored by a host on its own.
    var isMarkedAlone: Bool
    /// Whether changes wait for the first layout, since when, and when they last went on without one.
    var hold = FoundingHold()
    var heldAt = Instant.now
    var revokedAt: Instant?
    /// Whether a client has needed the first layout.
    var isLayoutWanted = false
  }

  /// For how long a promise alone holds changes back. The host that asked for it has given up by then.
  private static let promiseMax = Duration.seconds(5)
  /// For how long this host then lets its clients go on, and promises nothing.
  private static let respite = Duration.seconds(15)
  /// For how long a client waits for the first layout.
  private static let patience = Duration.seconds(10)
  /// How often a waiting client checks whether the promise has expired.
  private static let expiryPace = Duration.milliseconds(250)

  let layouts: LayoutStore

  var store: Store { layouts.store }
  var current: CurrentCluster { layouts.current }
  var known: Layout? { layouts.known }

  /// Whether a round about the first layout may hold this host's changes back now. Rounds that fail again and again must not
  /// keep it from serving.
  var mayHoldChanges: Bool {
    layouts.foundingState.withLock { state in state.revokedAt.map { Instant.now.since($0) > Self.respite } ?? true }
  }

  /// The disk has promised a ballot for the first layout. When this returns, nothing is under way that would be stored
  /// without one. Called while the vote is changed.
  func holdChanges() {
    layouts.foundingState.withLock { state in
      if !state.hold.isOn { state.heldAt = .now }
      state.hold.promise()
    }
    updateHold()
  }

  /// The disk has accepted a layout without knowing of any. Called while the vote is changed.
  func holdChanges(until layout: Layout) {
    let hasValues = store.usage.isCounted ? store.usage.total.count.values > 0 : !layouts.isFresh
    layouts.foundingState.withLock { $0.hold.accept(layout, at: layouts.ownDisk, hasValues: hasValues) }
    updateHold()
  }

  /// Waits until this host may store again, by a layout or without one. False if that takes too long, or the node stops.
  package func awaitFounding() async -> Bool {
    let deadline = Instant.after(Self.patience)
    while store.isHeld {
      if isPromiseOld { await revokePromise() }
      let subscription = Event.Subscription(to: [layouts.holdChanged])
      guard store.isHeld, Instant.now < deadline else {
        subscription.cancel()
        return !store.isHeld
      }
      let wakeup = await subscription.wait(until: .after(Self.expiryPace), interruptible: true)
      guard wakeup == .ready || wakeup == .timedOut else { return false }
    }
    return true
  }

  private var isPromiseOld: Bool {
    layouts.foundingState.withLock { $0.hold.isRevocable && Instant.now.since($0.heldAt) > Self.promiseMax }
  }

  /// Votes for nothing any more that this host has promised, and stores again.
  private func revokePromise() async {
    await store.changingLayout {
      guard isPromiseOld else { return }
      layouts.state.withLock { $0.acceptor.revokePromise() }
      layouts.foundingState.withLock { state in
        state.hold.revoke()
        state.revokedAt = .now
      }
      updateHold()
    }
  }

  func updateHold() {
    store.hold(layouts.foundingState.withLock { $0.hold.isOn } && known == nil)
    layouts.holdChanged.signal()
  }
}
