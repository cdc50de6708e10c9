import KVCluster
import KVCore
import KVDialect
import KVHTTP
import KVLinux
import KVStore
import KVWire

/// Requests votes from the owners of a key, and answers such requests for this node's own disk.
package struct Acceptors: Sendable {
  /// The result of a request to one owner.
  package enum Reply: Sendable {
    case answer(RegisterAnswer, member: Member)
    /// The owner has a newer layout than the coordinator.
    case staleLayout
    /// The owner abstains: its disk is not in the layout, may have been restored, or does not have the coordinator's
    /// layout yet.
    case aside
    /// The owner is unreachable, or did not respond in time.
    case silence

    var isSilence: Bool { if case .silence = self { true } else { false } }

    /// Interprets the response to a request that was sent to `asked` under `layout`.
    init(_ answer: ReadAnswer?, of asked: Member, _ layout: Layout) {
      switch answer {
      // A replacement disk responds under its predecessor's name. Treat that as silence, so that no round waits for the
      // predecessor.
      case .register(_, let member)? where member != asked && layout.name(of: member) == layout.name(of: asked):
        self = .silence
      case .register(let answer, let member)?: self = .answer(answer, member: member)
      case .otherLayout(let other)?: self = other > layout.version ? .staleLayout : .aside
      case .busy?, nil: self = .silence
      }
    }
  }

  let layouts: LayoutStore
  let current: CurrentCluster
  let registers: Registers
  package let store: Store
  package let peers: PeerClient
  /// The queue of keys to repair.
  package let missed: RepairQueue

  /// Sends a request to one owner. If the request does not carry the value's bytes, `source` is the member that has
  /// them.
  nonisolated(nonsending) package func ask(
    _ request: RegisterRequest, _ key: Key, of member: Member, _ layout: Layout, source: Member?,
    content: SmallContent? = nil
  ) async -> Reply {
    let question = RegisterQuestion(request, key, layout, source: source, content: content)
    let cluster = current.value
    let answer =
      member == cluster.topology.ownMember
      ? await take(question) : await peers.ask(.register(question), of: member, cluster)
    return Reply(ReadAnswer(answer), of: member, layout)
  }

  /// Handles a request from another node. If a LEARN cannot be applied at once, the key is queued for this node's own
  /// repair, because fetching the bytes may take longer than a coordinator waits for the response.
  nonisolated(nonsending) func takeFromOther(_ question: RegisterQuestion) async -> NodeAnswer {
    guard case .learn = question.request else { return await take(question) }
    let answer = await take(
      RegisterQuestion(
        version: question.version, epoch: question.epoch, key: question.key, request: question.request, source: nil))
    switch answer {
    case .register(.lacksBytes, _), .register(.outbid, _): missed.note(question.key)
    default: break
    }
    return answer
  }

  /// Returns this disk's vote. The disk votes only for coordinators that have the same layout.
  nonisolated(nonsending) package func take(_ question: RegisterQuestion) async -> NodeAnswer {
    if let answer = voteAtOnce(question) { return answer }
    return await voteOnDisk(question)
  }

  /// Handles a batch of requests from another node. Those that need the disk run concurrently, so that the file system
  /// can share a sync.
  nonisolated(nonsending) func takeFromOther(_ questions: [RegisterQuestion]) async -> [ReadAnswer] {
    let isStoring = questions.contains { $0.request.descriptor != nil }
    return await peers.backgroundTasks.complete(
      questions.map { ReadAnswer(voteAtOnce($0)) }, about: current.value.topology.ownMember,
      within: isStoring ? Self.acceptancePatience : Self.promisePatience
    ) { ReadAnswer(await takeFromOther(questions[$0])) }.map { $0 ?? .busy }
  }

  /// How long a slow key may delay the other votes of its batch. Its vote is then requested again on its own.
  static let promisePatience = Duration.milliseconds(50)
  static let acceptancePatience = Duration.milliseconds(500)

  /// Returns this disk's vote from memory. Returns nil if the vote needs the disk or would be a refusal.
  func voteAtOnce(_ question: RegisterQuestion) -> NodeAnswer? {
    guard question.request.descriptor == nil else { return nil }
    let group = question.key.slot.group
    let isCurrent = { layouts.epoch(of: group) == question.epoch }
    guard let member = voter(about: question.key, isCurrent) else { return nil }
    return registers.answerAtOnce(question.request, question.key, isCurrent: isCurrent).map { .register($0, member) }
  }

  nonisolated(nonsending) func voteOnDisk(_ question: RegisterQuestion) async -> NodeAnswer {
    let group = question.key.slot.group
    let isCurrent: @Sendable () -> Bool = { layouts.epoch(of: group) == question.epoch }
    guard let member = voter(about: question.key, isCurrent) else { return await refusal(of: question) }
    let source = question.source == member ? nil : question.source
    let answer = await registers.answer(
      question.request, question.key, question.content, mayLackBytes: question.mayLackBytes, isCurrent: isCurrent,
      from: source
    ) { descriptor in
      guard let source else { return false }
      return await fetch(descriptor, of: question.key, from: source, current.value)
    }
    guard let answer else { return await refusal(of: question) }
    // A slow host is given no source, and fetches the missing value later by repair.
    if answer == .lacksBytes, question.source == nil, case .accept = question.request { missed.note(question.key) }
    return .register(answer, member)
  }

  /// Returns the response to a request under a different layout. For an ACCEPT under an earlier layout, the response
  /// reports the ballot that is held instead. That proves that this disk has not accepted the value and never will, so
  /// the write can be retried.
  private func refusal(of question: RegisterQuestion) async -> NodeAnswer {
    let group = question.key.slot.group
    if case .accept(let ballot, _) = question.request, layouts.mayVote,
      let layout = layouts.known, layout.groups[group].epoch > question.epoch,
      let member = current.value.topology.ownMember,
      let held = await registers.heldBallot(of: question.key),
      held < ballot
    {
      return .register(.outbid(highest: held, accepted: held), member)
    }
    return .otherLayout(layouts.known?.version ?? 0)
  }

  /// Returns this disk's state of a key, or nil if reading it needs the disk.
  package func answerAtOnce(_ question: ReadQuestion) -> ReadAnswer? {
    guard let member = voter(about: question.key, { isCurrent(question) }) else { return otherLayout }
    return registers.readAtOnce(question.key) { isCurrent(question) }.map { .register($0, member) }
  }

  /// Returns this disk's state of several keys.
  nonisolated(nonsending) package func take(_ questions: [ReadQuestion]) async -> [ReadAnswer] {
    var all = questions.map(answerAtOnce)
    let left = questions.enumerated().compactMap { place, question in
      all[place] == nil ? voter(about: question.key, { isCurrent(question) }).map { (place, question, $0) } : nil
    }
    if !left.isEmpty {
      let read = await registers.readNow(left.map(\.1.key)) { index in
        // The disk may have lost its vote while the request waited for a thread.
        let (_, question, member) = left[index]
        return voter(about: question.key) { isCurrent(question) } == member
      }
      for ((place, _, member), answer) in zip(left, read) { all[place] = answer.map { .register($0, member) } }
    }
    return zip(all, questions).map { answer, question in answer ?? (isCurrent(question) ? .busy : otherLayout) }
  }

  private func isCurrent(_ question: ReadQuestion) -> Bool {
    layouts.epoch(of: question.key.slot.group) == question.epoch
  }

  private var otherLayout: ReadAnswer { .otherLayout(layouts.known?.version ?? 0) }

  /// Returns this disk's member if it may vote on the key and the coordinator has the same layout.
  private func voter(about key: Key, _ isCurrent: () -> Bool) -> Member? {
    guard layouts.mayVote, let layout = layouts.known, isCurrent(),
      let member = current.value.topology.ownMember, layout.view(of: key.slot).hasVoter(member)
    else { return nil }
    return member
  }
}

extension RegisterQuestion {
  /// Creates a request under the given layout. `content` is included only if the request stores a value.
  init(_ request: RegisterRequest, _ key: Key, _ layout: Layout, source: Member?, content: SmallContent?) {
    self.init(
      version: layout.version, epoch: layout.groups[key.slot.group].epoch, key: key, request: request, source: source,
      content: request.descriptor == nil ? nil : content)
  }
}

extension Layout {
  fileprivate func name(of member: Member) -> String? { members.first { $0.member == member }?.name }
}
