import KVCluster
import KVCore
import KVLinux
import KVStore

/// Holding changes back while the hosts decide on their first layout, as `FoundingHold` says.
extension LayoutStore {
  /// For how long a promise alone holds changes back. The host that asked for it has given up by then.
  private static let promiseMax = Duration.seconds(5)
  /// For how long this host then lets its clients go on, and promises nothing.
  private static let respite = Duration.seconds(15)
  /// For how long a client waits for the first layout.
  private static let patience = Duration.seconds(10)
  /// How often a waiting client checks whether the promise has expired.
  private static let expiryPace = Duration.milliseconds(250)

  /// Whether a round about the first layout may hold this host's changes back now. Rounds that fail again and again must not
  /// keep it from serving.
  var mayHoldChanges: Bool {
    state.withLock { state in state.revokedAt.map { Instant.now.since($0) > Self.respite } ?? true }
  }

  /// The disk has promised a ballot for the first layout. When this returns, nothing is under way that would be stored
  /// without one. Called while the vote is changed.
  func holdChanges() {
    state.withLock { state in
      if !state.hold.isOn { state.heldAt = .now }
      state.hold.promise()
    }
    updateHold()
  }

  /// The disk has accepted a layout without knowing of any. Called while the vote is changed.
  func holdChanges(until layout: Layout) {
    let hasValues = store.usage.isCounted ? store.usage.total.count.values > 0 : !isFresh
    state.withLock { $0.hold.accept(layout, at: ownDisk, hasValues: hasValues) }
    updateHold()
  }

  /// Waits until this host may store again, by a layout or without one. False if that takes too long, or the node stops.
  package func awaitFounding() async -> Bool {
    let deadline = Instant.after(Self.patience)
    while store.isHeld {
      if isPromiseOld { await revokePromise() }
      let subscription = Event.Subscription(to: [holdChanged])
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
    state.withLock { $0.hold.isRevocable && Instant.now.since($0.heldAt) > Self.promiseMax }
  }

  /// Votes for nothing any more that this host has promised, and stores again.
  private func revokePromise() async {
    await store.changingLayout {
      guard isPromiseOld else { return }
      state.withLock { state in
        state.acceptor.revokePromise()
        state.hold.revoke()
        state.revokedAt = .now
      }
      updateHold()
    }
  }

  func updateHold() {
    store.hold(state.withLock { $0.hold.isOn && $0.file.record.known == nil })
    holdChanged.signal()
  }
}
