import KVCluster
import KVCore
import KVDialect
import KVHTTP
import KVLinux
import KVReplica
import KVWire
import Synchronization

/// Copies of an upload that other owners of its key get at the same time, other than by a share in the client's bytes. An
/// owner that gets none fetches the upload when it is asked to accept it.
final class UploadCopies: Sendable {
  /// Makes the copy of one owner. False if that cannot be done.
  typealias Maker = @Sendable (Peer) async -> Bool

  private static let pauseMax = Duration.milliseconds(100)

  private struct State {
    var answered: Set<Peer> = []
    var made: Set<Peer> = []
    var isGivenUp = false
    /// Ends the wait for the next answer.
    var news = Interrupter()
  }

  private let push: UploadFanout
  private let request: ValueRequest
  private let isEnough: @Sendable (Set<Peer>) -> Bool
  private let began = Instant.now
  private let state = Mutex(State())

  /// Begins all copies. `isEnough` tells whether a round can decide once these owners have theirs.
  init(
    _ push: UploadFanout, _ request: ValueRequest, isEnough: @escaping @Sendable (Set<Peer>) -> Bool,
    make: @escaping Maker
  ) {
    (self.push, self.request, self.isEnough) = (push, request, isEnough)
    for peer in push.owners {
      let others = push.owners.filter {
        $0 != peer && push.peers.health.state(of: $0) == .healthy
      }
      guard let offer = push.peers.slow.offer(to: peer, isNeeded: !isEnough(Set(others))) else {
        note(peer, isMade: false)
        continue
      }
      let isTaken = push.backgroundTasks.take(about: nil) { [self] in
        let isMade = await make(offer.peer)
        if !isMade { offer.noteLeftOut() }
        note(peer, isMade: isMade)
        // An owner that is at it cannot be stopped, and keeps what it has made.
        if isMade, isGivenUp { await push.takeBack(request, from: peer) }
      }
      if !isTaken { note(peer, isMade: false) }
    }
  }

  /// Has the owners throw away what they make: the value is not to be.
  func giveUp() { state.withLock { $0.isGivenUp = true } }

  /// The same, also for the copies that are complete.
  func takeBack() {
    giveUp()
    push.takeBack(request)
  }

  private var isGivenUp: Bool { state.withLock { $0.isGivenUp } }

  private func note(_ peer: Peer, isMade: Bool) {
    state.withLock { state in
      state.answered.insert(peer)
      if isMade { state.made.insert(peer) }
      return exchange(&state.news, with: Interrupter())
    }.interrupt()
  }

  /// Waits until so many have it that a round need not wait for a fetch, or all have answered. `tell` is called all the time.
  func wait(_ tell: () async throws(ExchangeError) -> Void) async throws(ExchangeError) {
    var enoughAt: Instant?
    while true {
      let (answered, made, news) = state.withLock { ($0.answered, $0.made, $0.news) }
      if answered.count == push.owners.count { return }
      if enoughAt == nil, isEnough(made) { enoughAt = .now }
      var due = Instant.after(Self.pauseMax)
      if let enoughAt {
        let rest = push.owners.filter { !answered.contains($0) }.map { (name: $0.name, extraPatience: Duration.zero) }
        let deadline = push.peers.slow.deadline(for: rest, after: began...enoughAt)
        if Instant.now >= deadline { return }
        due = min(due, deadline)
      }
      let wakeup = await IOExecutor.current.wait(until: due, interruptible: true, by: news)
      // Without an answer, an interruption means that the node stops.
      guard wakeup == .timedOut || state.withLock({ $0.answered.count > answered.count }) else { return }
      try await tell()
    }
  }
}

extension UploadCopies {
  /// Has the other owners make a value of their own files, which spares the way of the bytes.
  convenience init(_ composition: Composition, _ request: ValueRequest, _ push: UploadFanout) {
    let list = composition.written
    self.init(push, request, isEnough: { $0.count >= push.countMin }) { peer in
      var asked = request
      (asked.body, asked.valueBytes) = (.length(list.count), list.count)
      return await push.store(asked, at: peer) { connection throws(ExchangeError) in
        do throws(StreamError) { try await connection.stream.send(list) } catch {
          throw push.link(to: peer, request).failed(.stream(error))
        }
      }
    }
  }
}

extension UploadFanout {
  /// Has one owner store the upload, whose bytes, or what it is to be made of, `send` sends. Waits for as long as anything
  /// moves. False if the owner cannot.
  func store(
    _ request: ValueRequest, at peer: Peer, _ send: (inout PeerConnection) async throws(ExchangeError) -> Void
  ) async -> Bool {
    let link = link(to: peer, request)
    do throws(ExchangeError) {
      var connection = try await ask(peer, request)
      connection.bePatient()
      connection.answerTimeout = nil
      try await send(&connection)
      let answer = try await link.receiveAnswer(&connection) {}
      let response = try await link.response(answer, to: request, isAllSent: true, &connection)
      link.release(connection)
      if case .stored = response { return true }
      return false
    } catch {
      return false
    }
  }
}
