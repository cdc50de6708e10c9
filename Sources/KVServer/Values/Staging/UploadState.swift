import KVCluster
import KVCore
import KVDialect
import KVHTTP
import KVLinux
import KVWire

/// The coordinator's record of one streamed upload: how far each owner has got, and what it must be sent next. This
/// type does no I/O. docs/internals/peer-protocol.md explains the rules under "Streamed uploads".
///
/// The coordinator stores nothing. It holds a window of recent bytes, and releases a byte only when it has gone to
/// every owner that is up to date. An owner that is behind the window fetches from one that is up to date.
struct UploadState {
  enum Phase {
    /// The owner has not responded to the first offer yet.
    case offered
    /// The owner is slow and busy, and gets an offer only if there is no quorum without it.
    case spared
    /// The owner fetches the bytes from other owners, and reports its progress.
    case following
    /// The coordinator sends the bytes from its window.
    case direct
    /// The owner has been sent the end of the blob, and has not confirmed it yet.
    case sent
    case stored
    /// The owner has dropped out, and has lost its bytes.
    case out
  }

  /// An owner's part in the upload.
  struct Receiver {
    let name: String
    /// Nil if the key's owners no longer include this disk. It may still serve as a source.
    var member: Member?
    var phase = Phase.offered
    /// The number of bytes that a follower has reported, or that a direct receiver has been sent.
    var position = 0
    /// When the receiver last made progress, or last had nothing to do.
    var movedAt: Instant
    /// The sources that the follower was last given, and how often it has been directed to the next one.
    var sources: [String] = []
    var sourceChangeCount = 0
    var sourcesSentAt: Instant?
    var lag = ReceiverLag()
    /// Whether the owner has neither taken nor confirmed its bytes for some time, as of the last review.
    var isStalled = false
    /// How often the owner has joined since the client sent its last byte.
    var lateJoinCount = 0
    /// Why the owner last dropped out, if it gave a reason.
    var failure: Failure?

    var isLive: Bool { [.following, .direct, .sent, .stored].contains(phase) }
  }

  /// The coordinator's next action on its connection to an owner.
  enum Step: Equatable {
    case command(ChainCommand)
    case bytes(ArraySlice<UInt8>)
    /// End the body, after the command if there is one, and wait for the confirmation.
    case finish(ChainCommand?, trailers: HTTPFields)
    case wait
    /// The owner has been dropped.
    case stop
  }

  private(set) var window = ByteWindow()
  var receivers: [Receiver] = []
  private(set) var view: View
  /// The receivers that forward the bytes to each other, in order. Empty once the chain has been dissolved.
  var chain: [Int] = []
  /// For how long the chain's last owner has been behind, and its position when that sum began.
  var chainSample = (waited: Duration.zero, start: 0)
  /// The number of owners below which the upload pauses; nil until the upload has started.
  private(set) var neededCount: Int?
  /// Since when too few owners have been receiving.
  var lackingSince: Instant?
  /// The window's size limit.
  var bytesMax = 0
  /// The digests still need the bytes from this offset on.
  var hashedByteCount = Int.max
  /// Set once the window has received the last byte.
  var trailers: HTTPFields?
  /// The reason that the last owner to lose its bytes gave.
  private(set) var lastFailure: Failure?

  init(_ view: View) { self.view = view }

  // MARK: Events

  /// Adopts the key's current voters. Returns the indices of those that are new to the upload.
  mutating func adopt(_ view: View, _ voters: [(name: String, member: Member)], at now: Instant) -> Range<Int> {
    self.view = view
    let knownCount = receivers.count
    for voter in voters where !receivers.contains(where: { $0.name == voter.name }) {
      receivers.append(Receiver(name: voter.name, movedAt: now))
    }
    for index in receivers.indices {
      receivers[index].member = voters.first { $0.name == receivers[index].name }?.member
    }
    return knownCount..<receivers.count
  }

  /// Records that an owner has accepted an offer, and so has an empty file.
  mutating func join(_ index: Int, at now: Instant) {
    let old = receivers[index]
    receivers[index] = Receiver(name: old.name, member: old.member, phase: .following, movedAt: now)
    receivers[index].lateJoinCount = old.lateJoinCount + (trailers == nil ? 0 : 1)
  }

  /// Returns whether an owner may be offered the blob. After the client's last byte the number of attempts is limited,
  /// because an owner that keeps accepting offers and then failing would prolong the request forever.
  func mayJoin(_ index: Int) -> Bool { receivers[index].member != nil && receivers[index].lateJoinCount < 2 }

  /// Starts the upload with the owners that have joined. Owners in `chain` forward the bytes to each other.
  mutating func start(chain: [Int]) {
    self.chain = chain.count > 1 ? chain : []
    neededCount = min(view.quorumCount, liveVoterCount)
  }

  mutating func append(_ bytes: [UInt8], at now: Instant) {
    for index in receivers.indices where receivers[index].position == window.end { receivers[index].movedAt = now }
    window.append(bytes)
  }

  /// Records that a follower has fetched `byteCount` bytes in all. A report that arrives after the owner has become a
  /// direct receiver is ignored, because the coordinator has already announced the offset at which it continues.
  mutating func recordReport(of index: Int, _ byteCount: Int, at now: Instant) {
    if receivers[index].phase == .following { advance(index, to: byteCount, at: now) }
  }

  /// Records that further bytes have been sent to a direct receiver.
  mutating func recordSent(_ byteCount: Int, to index: Int, at now: Instant) {
    advance(index, to: receivers[index].position + byteCount, at: now)
  }

  private mutating func advance(_ index: Int, to position: Int, at now: Instant) {
    guard receivers[index].isLive, position > receivers[index].position, position <= window.end else { return }
    if index == chain.last { chainSample.waited += now.since(receivers[index].movedAt) }
    (receivers[index].position, receivers[index].movedAt) = (position, now)
    receivers[index].lag.recordProgress()
    releaseBytes()
  }

  /// Records that an owner has dropped out, or has declined an offer.
  mutating func drop(_ index: Int, because failure: Failure? = nil) {
    if receivers[index].isLive { lastFailure = failure }
    (receivers[index].phase, receivers[index].position, receivers[index].failure) = (.out, 0, failure)
    if chain.contains(index) { chain = [] }
    releaseBytes()
  }

  /// Releases the bytes that no owner needs. A small value is kept, because it travels with the vote request.
  mutating func releaseBytes() {
    guard window.end > SmallContent.bytesMax, let needed = upToDate.map({ receivers[$0].position }).min() else {
      return
    }
    // An owner that is catching up can only reach a window that is not empty. It must not delay the others, however.
    let isAwaited = receivers.indices.contains {
      [.offered, .following].contains(receivers[$0].phase) && !isUpToDate($0)
    }
    window.release(before: min(needed, hashedByteCount, isAwaited ? window.end - bytesMax : .max))
  }

  /// Releases all bytes, and drops the owners that have not received them.
  mutating func close() {
    for index in receivers.indices where ![.sent, .stored].contains(receivers[index].phase) { drop(index) }
    window.release(before: .max)
  }

  // MARK: Decisions

  /// Returns the next step for an owner that has joined, and assumes that the caller carries it out.
  mutating func nextStep(for index: Int, at now: Instant) -> Step {
    let receiver = receivers[index]
    guard receiver.isLive else { return .stop }
    guard neededCount != nil else { return .wait }
    let isFollowing = receiver.phase == .following
    if receiver.position == window.end, let trailers {
      (receivers[index].phase, receivers[index].movedAt) = (.sent, now)
      return .finish(isFollowing ? .end(at: window.end) : nil, trailers: trailers)
    }
    guard isFollowing else {
      return receiver.position < window.end ? .bytes(window.bytes(from: receiver.position)) : .wait
    }
    if isUpToDate(index), !chain.dropFirst().contains(index) {
      receivers[index].phase = .direct
      return .command(.receive(from: receiver.position))
    }
    let sources = sources(for: index)
    guard !sources.isEmpty else { return .stop }
    if sources == receiver.sources { return .wait }
    (receivers[index].sources, receivers[index].sourcesSentAt) = (sources, now)
    return .command(.follow(sources))
  }

  private func sources(for index: Int) -> [String] {
    if let place = chain.firstIndex(of: index) { return [receivers[chain[place - 1]].name] }
    let names = upToDate.map { receivers[$0].name }
    let shift = receivers[index].sourceChangeCount % max(names.count, 1)
    return Array(names[shift...] + names[..<shift])
  }

  /// Returns whether an owner has all bytes that have left the window.
  func isUpToDate(_ index: Int) -> Bool { receivers[index].isLive && receivers[index].position >= window.start }

  var upToDate: [Int] { receivers.indices.filter(isUpToDate) }
  var liveVoterCount: Int { receivers.count { $0.isLive && $0.member != nil } }

  /// Whether the coordinator may read more bytes from the client.
  var hasSpace: Bool {
    guard let first = upToDate.map({ receivers[$0].position }).min() else { return false }
    return window.end - first < bytesMax && liveVoterCount >= neededCount ?? 0
  }

  /// Returns whether the voters that satisfy `isCounted` form a quorum.
  func isQuorum(_ isCounted: (Receiver) -> Bool) -> Bool {
    view.isQuorum(receivers.filter(isCounted).compactMap(\.member))
  }

  /// Whether the upload needs an owner that is out or spared. A stalled owner does not count, because it is dropped only
  /// once another has taken its place.
  var lacksQuorum: Bool { !isQuorum { $0.isLive && !$0.isStalled || $0.phase == .offered } }

  /// Returns whether a voter is in one of the phases.
  func hasVoter(in phases: Phase...) -> Bool { receivers.contains { $0.member != nil && phases.contains($0.phase) } }
}
