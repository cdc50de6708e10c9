import KVCluster
import KVCore

/// Runs a round at a host, over the network, until it ends.
final class RoundRun {
  private let host: Host
  private let key: Int
  private let known: DecidedLayout
  private let boot: Int
  private var round: Round
  /// What is to be written.
  private let upload: BlobID?
  private var phase = 0
  /// What the owners are being asked to accept.
  private var acceptance: (inquiry: Inquiry, order: AcceptSequence)?
  private let finish: (Round.Outcome, _ mayBeWritten: Bool) -> Void

  init?(
    _ host: Host, _ key: Int, _ purpose: Round.Purpose, mayBeWritten: Bool = false,
    finish: @escaping (Round.Outcome, Bool) -> Void
  ) {
    guard let known = host.known else { return nil }
    self.host = host
    self.key = key
    self.known = known
    self.finish = finish
    boot = host.boot
    upload = purpose.write?.blob
    round = Round(purpose, known.views[key], mayBeWritten: mayBeWritten, rules: host.world.options.rules)
  }

  func start() { perform(round.start()) }

  private func step(_ event: Round.Event) { perform(round.step(event)) }

  private func perform(_ effects: [Round.Effect]) {
    for effect in effects {
      switch effect {
      case .wantBallot(let above, let attempt): wantBallot(above, attempt)
      case .send(let request, let members): send(request, members)
      case .sendWithoutBytes: preconditionFailure("no disk is full here, so no round hears `unsupplied`")
      case .supply(let upload, let member): supply(upload, member)
      case .finish(let outcome):
        phase += 1
        finish(outcome, round.mayBeWritten)
      }
    }
  }

  private func wantBallot(_ above: Ballot, _ attempt: Int) {
    let world = host.world
    let begin = { [self] in host.ballot(above: above) { self.step(.begin($0)) } }
    if attempt == 1 { return begin() }
    world.after(world.network.random.ticks(0.5...8) * Double(1 << (attempt - 2)), at: host, begin)
  }

  private func send(_ request: RegisterRequest, _ members: [Member]) {
    phase += 1
    let inquiry = Inquiry(host, boot: boot, request, key, known) { [self] in take($0, request, $1) }
    let waiting = phase
    var members = members
    if case .accept(_, let descriptor) = request, descriptor.blob == upload, members.count > 1,
      host.world.options.asksNextFirst
    {
      let order = AcceptSequence(members, by: round.view)
      acceptance = (inquiry, order)
      members = order.first
    }
    let enough = enough(for: request)
    for member in members.prefix(enough) { host.world.ask(inquiry, member) }
    if members.count > enough {
      host.world.after(2, at: host) { [self] in
        guard phase == waiting else { return }
        for member in members.dropFirst(enough) { host.world.ask(inquiry, member) }
      }
    }
    host.world.after(25 * host.world.network.random.ticks(0.7...1.3), at: host) { [self] in
      if phase == waiting { step(.timedOut) }
    }
  }

  /// How many are asked at once.
  private func enough(for request: RegisterRequest) -> Int {
    guard host.world.options.asksSparingly, case .prepare = request else { return .max }
    return known.views[key].quorumCount
  }

  private func alive(_ body: () -> Void) {
    if host.isUp(since: boot) { body() }
  }

  private func take(_ reply: Reply, _ request: RegisterRequest, _ asked: Member) {
    switch reply {
    case .answer(let answer, let member):
      step(.answer(answer, to: request, asked: asked, member: member))
      goOn(after: answer, to: request, asked, member)
    case .layout(let newer):
      host.adopt(newer)
      step(.moved)
    }
  }

  private func goOn(after answer: RegisterResponse, to request: RegisterRequest, _ asked: Member, _ member: Member) {
    guard let inquiry = acceptance?.inquiry, inquiry.request == request else { return }
    switch acceptance?.order.record(answer, asked: asked, member: member) {
    case .wait?, nil: return
    case .ask(let others)?: for other in others { host.world.ask(inquiry, other) }
    case .skip(let others)?:
      for other in others {
        step(.answer(.outbid(highest: .none, accepted: .none), to: request, asked: other, member: other))
      }
    }
  }

  /// Has an owner fetch the bytes that it lacks from any host that has them.
  private func supply(_ upload: BlobID, _ member: Member) {
    guard let target = known.hostIndex(of: member) else { return }
    Fetch(host.world, key, upload, to: target, askedBy: host) { [self] in alive { step(.supplied(member)) } }.start()
  }
}

/// Brings the bytes of an upload to a host, from any that has them.
struct Fetch {
  let world: World
  let key: Int
  let upload: BlobID
  let target: Int
  let asker: Host
  let done: () -> Void

  init(_ world: World, _ key: Int, _ upload: BlobID, to target: Int, askedBy asker: Host, done: @escaping () -> Void) {
    self.world = world
    self.key = key
    self.upload = upload
    self.target = target
    self.asker = asker
    self.done = done
  }

  func start() {
    world.send(from: asker, to: target) { receiver in
      for source in world.hosts.indices {
        world.send(from: receiver, to: source) { holder in
          guard holder.hasBytes(upload, of: key) else { return }
          world.send(from: holder, to: target) { receiver in
            receiver.stage(upload)
            world.send(from: receiver, to: asker.index) { _ in done() }
          }
        }
      }
    }
  }
}

/// Reads a key at a host, over the network.
final class ReadingRun {
  private let host: Host
  private let key: Int
  /// What all answers go by.
  let known: DecidedLayout
  private(set) var reading: QuorumRead
  private var finish: ((QuorumRead.Outcome?, ReadingRun) -> Void)?

  /// `finish` gets nil where the owners are others by now.
  init?(
    _ host: Host, _ key: Int, _ view: View? = nil, waitsForAll: Bool = false,
    finish: @escaping (QuorumRead.Outcome?, ReadingRun) -> Void
  ) {
    guard let known = host.known else { return nil }
    self.host = host
    self.key = key
    self.known = known
    self.finish = finish
    reading = QuorumRead(view ?? known.views[key], waitsForAll: waitsForAll, rules: host.world.options.rules)
  }

  func start() {
    let world = host.world
    let inquiry = Inquiry(host, boot: host.boot, .read, key, known) { [self] in take($0, $1) }
    for member in reading.asked { world.ask(inquiry, member) }
    world.after(25 * world.network.random.ticks(0.7...1.3), at: host) { [self] in end(reading.end()) }
  }

  private func take(_ reply: Reply, _ asked: Member) {
    guard finish != nil else { return }
    switch reply {
    case .answer(let answer, let member):
      if let outcome = reading.record(answer, asked: asked, member: member) { end(outcome) }
    case .layout(let newer):
      host.adopt(newer)
      end(nil)
    }
  }

  private func end(_ outcome: QuorumRead.Outcome?) {
    finish?(outcome, self)
    finish = nil
  }
}
