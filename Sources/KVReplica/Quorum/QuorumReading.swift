import KVCluster
import KVCore
import KVLinux

extension RoundRunner {
  /// Asks the owners of a key what they hold: as many as may be enough, and all where these do not agree, or take their
  /// time. Nil if another layout is in force, or may be in a moment.
  package nonisolated(nonsending) func read(_ key: Key, _ layout: Layout) async -> Reading.Outcome? {
    let view = layout.view(of: key.slot)
    var reading = Reading(view)
    let (asked, others) = firstAsked(view)
    var call = QuorumCall<Reply>()
    await call.ask(
      ownLast(asked), then: others, within: calls.layouts.current.value.limits.connectTimeout
    ) { member, tell in await ask(key, member, layout) { tell(($0, member)) } }
    var (replyCount, hasAside) = (0, false)
    while true {
      switch await call.next() {
      case .answer((.otherLayout, _)): return nil
      case .answer(let (reply, member)):
        replyCount += 1
        if case .aside = reply { hasAside = true }
        if let outcome = reading.take(reply, of: member) {
          if case .chosen(_, _, let behind) = outcome, let member = behind.first,
            calls.layouts.current.value.topology.owns(key.slot)
          {
            missed.note(key, at: member)
          }
          return outcome == .unavailable && hasAside ? nil : outcome
        }
        if case .answer = reply, replyCount < asked.count { continue }
        await call.askOthers()
      case .timedOut, .cancelled: return reading.end()
      }
    }
  }

  /// What came of asking a member.
  private typealias Reply = (reply: RegisterCalls.Reply, asked: Member)

  /// Who is asked at first: this node's own disk and the owners after it, as many as are enough.
  func firstAsked(_ view: View) -> (asked: [Member], others: [Member]) {
    let voters = view.voters
    guard !view.isMoving, let own = calls.layouts.current.value.topology.ownMember,
      let index = voters.firstIndex(of: own)
    else { return (voters, []) }
    let inTurn = Array(voters[index...] + voters[..<index])
    let count = view.quorumCount
    return (Array(inTurn.prefix(count)), Array(inTurn.dropFirst(count)))
  }

  /// This node's own disk mostly answers without a wait, while the questions to others are on their way.
  private func ownLast(_ members: [Member]) -> [Member] {
    let own = calls.layouts.current.value.topology.ownMember
    return members.filter { $0 != own } + members.filter { $0 == own }
  }

  private func ask(
    _ key: Key, _ member: Member, _ layout: Layout, _ tell: @escaping @Sendable (RegisterCalls.Reply) -> Void
  ) async {
    let question = ReadQuestion(epoch: layout.groups[key.slot.group].epoch, key: key)
    if member == calls.layouts.current.value.topology.ownMember, let answer = await calls.answerAtOnce(question) {
      return tell(reply(answer, layout))
    }
    batches.ask(question, of: member) { [calls] in
      await calls.ask($0, of: member)
    } _: { answer in
      if case .busy? = answer { return ask(.read, key, of: member, layout, .none, tell) }
      tell(answer.map { reply($0, layout) } ?? .silence)
    }
  }

  private func reply(_ answer: ReadAnswer, _ layout: Layout) -> RegisterCalls.Reply {
    switch answer {
    case .register(let answer, let member): .answer(answer, member: member)
    case .otherLayout(let version): version > layout.version ? .otherLayout : .aside
    case .busy: .silence
    }
  }
}

extension Reading {
  /// Takes what came of asking one owner; nil while more may come.
  fileprivate mutating func take(_ reply: RegisterCalls.Reply, of asked: Member) -> Outcome? {
    guard case .answer(let answer, let member) = reply else { return take(.unable, asked: asked, member: asked) }
    return take(answer, asked: asked, member: member)
  }
}
