import KVCluster
import KVCore
import KVDialect
import KVHTTP
import KVLinux
import KVStore
import KVWire

/// Asks the owners of a key for their votes, this node's own disk among them.
package struct Acceptors: Sendable {
  /// What came of asking one owner.
  package enum Reply: Sendable {
    case answer(RegisterAnswer, member: Member)
    /// It has a later layout.
    case staleLayout
    /// It gives no vote: its disk is none of the layout's, or may have gone back, or it has not come as far yet.
    case aside
    /// It cannot be reached, or gave no answer in time.
    case silence

    var isSilence: Bool { if case .silence = self { true } else { false } }

    /// What the answer to a question for that member means to a coordinator with that layout.
    init(_ answer: ReadAnswer?, of asked: Member, _ layout: Layout) {
      switch answer {
      // A replacement answers under its predecessor's name, for whose own answer no round must wait.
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
  /// What repair looks at.
  package let missed: RepairQueue

  /// Asks one owner. `source` has the bytes that the request is about, if they do not come along.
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

  /// The answer to another node. What that one says was missed here, and is not so easily made up for, this node sees to by
  /// itself: bytes may come for longer than a coordinator waits for an answer.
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

  /// This node's own answer. It answers only coordinators with the same layout.
  nonisolated(nonsending) package func take(_ question: RegisterQuestion) async -> NodeAnswer {
    if let answer = voteAtOnce(question) { return answer }
    return await voteOnDisk(question)
  }

  /// The same of several questions. Those that need the disk go to it together, so that the file system can share a sync.
  nonisolated(nonsending) func takeFromOther(_ questions: [RegisterQuestion]) async -> [ReadAnswer] {
    let isStoring = questions.contains { $0.request.descriptor != nil }
    return await peers.backgroundTasks.complete(
      questions.map { ReadAnswer(voteAtOnce($0)) }, about: current.value.topology.ownMember,
      within: isStoring ? Self.acceptancePatience : Self.promisePatience
    ) { ReadAnswer(await takeFromOther(questions[$0])) }.map { $0 ?? .busy }
  }

  /// How long a slow key may hold up the other votes of its batch. It is then asked about alone.
  static let promisePatience = Duration.milliseconds(50)
  static let acceptancePatience = Duration.milliseconds(500)

  /// Nil if the answer takes the disk, or is a refusal.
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
    // A slow host is left to fetch what it misses by itself.
    if answer == .lacksBytes, question.source == nil, case .accept = question.request { missed.note(question.key) }
    return .register(answer, member)
  }

  /// The answer to a request by another layout. If it is to accept a value by an earlier one, it says what is held instead:
  /// which proves that this disk has not accepted the value and never will, so that it can be written anew.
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

  /// What this node holds of a key, where telling it takes no disk.
  package func answerAtOnce(_ question: ReadQuestion) -> ReadAnswer? {
    guard let member = voter(about: question.key, { isCurrent(question) }) else { return otherLayout }
    return registers.readAtOnce(question.key) { isCurrent(question) }.map { .register($0, member) }
  }

  /// What this node holds of several keys.
  nonisolated(nonsending) package func take(_ questions: [ReadQuestion]) async -> [ReadAnswer] {
    var all = questions.map(answerAtOnce)
    let left = questions.enumerated().compactMap { place, question in
      all[place] == nil ? voter(about: question.key, { isCurrent(question) }).map { (place, question, $0) } : nil
    }
    if !left.isEmpty {
      let read = await registers.readNow(left.map(\.1.key)) { index in
        // The disk may have lost its vote while the question has waited for a thread.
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

  /// This node's own disk where it has a vote about the key, for coordinators with the same layout.
  private func voter(about key: Key, _ isCurrent: () -> Bool) -> Member? {
    guard layouts.mayVote, let layout = layouts.known, isCurrent(),
      let member = current.value.topology.ownMember, layout.view(of: key.slot).hasVoter(member)
    else { return nil }
    return member
  }
}

extension RegisterQuestion {
  /// A request by that layout. Only one that stores something takes the content along.
  init(_ request: RegisterRequest, _ key: Key, _ layout: Layout, source: Member?, content: SmallContent?) {
    self.init(
      version: layout.version, epoch: layout.groups[key.slot.group].epoch, key: key, request: request, source: source,
      content: request.descriptor == nil ? nil : content)
  }
}

extension Layout {
  fileprivate func name(of member: Member) -> String? { members.first { $0.member == member }?.name }
}
