import KVCluster
import KVCore
import KVLinux
import KVReplica
import KVWire

/// The rules of a streamed upload that depend on time: when an owner is dropped, a chain is dissolved, a follower is
/// given another source, and the upload fails.
extension UploadState {
  /// How long a stalled owner may delay the others, and how long a follower may get nothing from its source.
  static let lagMax = SlowPeers.stragglerWaitMin
  /// A chain is dissolved if it stalls for this long. Its speed is checked whenever it has lagged for this long.
  static let chainWaitMax = Duration.seconds(1)

  /// Applies the rules that concern single owners. `health` has an element for each receiver. `isSlow` returns whether
  /// the chain's owners usually take a sample's bytes much faster.
  mutating func review(
    health: [PeerHealth.State], _ limits: Limits, at now: Instant, isSlow: (WaitMeter.Sample) -> Bool
  ) {
    if chain.contains(where: { health[$0] != .healthy }) || isChainSlow(at: now, isSlow) { chain = [] }
    for index in receivers.indices { receivers[index].isStalled = stall(of: index, at: now) > Self.lagMax }
    for index in receivers.indices where [.following, .direct].contains(receivers[index].phase) {
      let stall = stall(of: index, at: now)
      // A host that has lost its power closes no connection, and a slow upload fills no buffer that would reveal it.
      if stall > limits.idleTimeout || health[index] == .silent && isDispensable(index, where: isUpToDate) {
        drop(index)
      } else if stall > Self.lagMax, let sentAt = receivers[index].sourcesSentAt, now.since(sentAt) > Self.lagMax {
        receivers[index].sourceChangeCount += 1
        (receivers[index].sources, receivers[index].sourcesSentAt) = ([], nil)
      }
    }
    lackingSince = liveVoterCount < neededCount ?? 0 ? lackingSince ?? now : nil
  }

  private func stall(of index: Int, at now: Instant) -> Duration {
    let receiver = receivers[index]
    return receiver.position < window.end || receiver.phase == .sent ? now.since(receiver.movedAt) : .zero
  }

  private mutating func isChainSlow(at now: Instant, _ isSlow: (WaitMeter.Sample) -> Bool) -> Bool {
    guard let last = chain.last else { return false }
    if stall(of: last, at: now) >= Self.chainWaitMax { return true }
    guard chainSample.waited >= Self.chainWaitMax else { return false }
    let (sample, position) = (chainSample, receivers[last].position)
    chainSample = (.zero, position)
    return isSlow(WaitMeter.Sample(waited: sample.waited, byteCount: position - sample.start))
  }

  /// Returns whether the upload has enough voters besides one owner, counting only those that satisfy `isCounted`.
  private func isDispensable(_ index: Int, where isCounted: (Int) -> Bool) -> Bool {
    receivers.indices.count { $0 != index && receivers[$0].member != nil && isCounted($0) } >= neededCount ?? .max
  }

  /// The owner that keeps the window full although enough others are waiting for more bytes. A chain does not reveal
  /// which of its owners is slow, so it must be dissolved first.
  var laggard: Int? {
    guard !hasSpace, let last = upToDate.min(by: { receivers[$0].position < receivers[$1].position }),
      !chain.contains(last)
    else { return nil }
    return isDispensable(last) { receivers[$0].isLive && receivers[$0].position == window.end } ? last : nil
  }

  /// Records that the `laggard` has delayed the others, and drops it if that has gone too far. `tolerated` is a further
  /// limit on the total delay, for a host that is known to be slow.
  mutating func charge(_ index: Int, _ delay: Duration, elapsed: Duration, tolerated: Duration?) {
    receivers[index].lag.recordWait(delay)
    let lag = receivers[index].lag
    guard index == laggard else { return }
    if lag.isTooSlow(of: window.end, in: elapsed, lagMax: Self.lagMax) || tolerated.map({ lag.held >= $0 }) == true {
      drop(index)
    }
  }

  /// Returns the reason why the upload cannot succeed, or nil if it still may. Owners get `grace` to come back.
  func failure(about subject: String, grace: Duration, at now: Instant) -> Failure? {
    let refusing = receivers.filter { $0.member != nil && $0.failure?.isFinalRefusal == true }
    if let refusal = refusing.first?.failure,
      !view.isQuorum(view.voters.filter { voter in !refusing.contains { $0.member == voter } })
    {
      let names = refusing.map(\.name).sorted().joined(separator: ", ")
      let text = "\(subject): no space: the disks of most of its owners are full (\(names))"
      return (refusal.kind == .diskFull ? Failure(.diskFull, text) : refusal).withNothingWritten
    }
    let isLost = upToDate.isEmpty && (window.start > 0 || neededCount == 0)
    guard isLost || lackingSince.map({ now.since($0) > grace }) == true else { return nil }
    if isLost, let lastFailure, lastFailure.kind != .unavailable { return lastFailure.withNothingWritten }
    let missing = receivers.indices.filter { receivers[$0].member != nil && !isUpToDate($0) }.map { receivers[$0].name }
    let text = "too few of its owners take the value (not \(missing.sorted().joined(separator: ", ")))"
    return Failure(.unavailable, "\(subject): \(text); nothing was done", outcome: WriteOutcome.none)
  }
}

extension Failure {
  /// Whether an owner that has refused a blob for this reason would refuse it again.
  var isFinalRefusal: Bool { [.diskFull, .badRequest, .tooLarge].contains(kind) }
}
