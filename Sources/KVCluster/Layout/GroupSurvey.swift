import KVCore

/// Goes through what the present owners of a group hold, key by key in the order of their bytes, and finds out what of it
/// is decided: for a host that is to own the group too.
///
/// Each is asked for its keys page by page, by the layout under which the group moves: no round of an earlier one can come
/// to a decision any more without the owners that have answered. A host that stays an owner also goes through them: it may have missed
/// what the others have decided, and counts for the new owners as soon as it says that it has all.
package struct GroupSurvey: Sendable {
  /// What is to be done about a key.
  package enum Finding: Hashable, Sendable {
    /// A majority of its owners hold this.
    case decided(HeldKey, holders: [Member])
    /// They differ: only a round makes it certain.
    case unsettled(Key)
    /// The same, and these owners cannot read its file.
    case unreadable(Key, at: Set<Member>)

    package var mayBeLastCopy: Bool { if case .decided(_, let holders) = self { holders.count < 2 } else { true } }

    package var key: Key {
      switch self {
      case .decided(let held, _): held.key
      case .unsettled(let key), .unreadable(let key, _): key
      }
    }
  }

  package enum Step: Hashable, Sendable {
    /// These are to be asked for what they hold behind that key.
    case ask([Question])
    case take([Finding])
    /// Too few of the owners of some slot answer. These do not.
    case stuck([Member])
    case finished
  }

  package struct Question: Hashable, Sendable {
    package let source: Member
    package let behind: Key?

    package init(source: Member, behind: Key?) { (self.source, self.behind) = (source, behind) }
  }

  /// How far one owner has told what it holds.
  private struct Telling {
    var page: ArraySlice<HeldKey> = []
    /// The last key that it has told of. What it does not list up to that key it does not have.
    var last: Key?
    var isLast = false

    var wantsPage: Bool { page.isEmpty && !isLast }
  }

  /// How many keys are told of at a time.
  package static let findingsMax = 500

  private let group: Int
  private let slot: @Sendable (Key) -> Slot
  /// The present owners, by the second byte of the slot; nil if nothing is to be found out.
  private let views: [View?]
  /// The owners that answer, in the order of their numbers.
  private var tellings: [(member: Member, telling: Telling)]
  private var silent: [Member] = []

  /// A survey of what a member needs of a group that moves. What was on a disk that is given up no move waits for.
  package init(of group: Int, for member: Member, _ layout: Layout, slot: @escaping @Sendable (Key) -> Slot) {
    (self.group, self.slot) = (group, slot)
    let change = GroupChange(of: group, layout)
    views = Slot.all(inGroup: group).map { change.sources(of: $0, for: member) }
    let asked = Set(views.lazy.compactMap(\.?.owners).joined())
    tellings = asked.subtracting(layout.lost).sorted().map { ($0, Telling()) }
    silent = asked.intersection(layout.lost).sorted()
  }

  /// What is to be done next.
  package mutating func next() -> Step {
    guard isAnswered else { return .stuck(silent) }
    let questions = tellings.filter(\.telling.wantsPage).map {
      Question(source: $0.member, behind: $0.telling.last)
    }
    if !questions.isEmpty { return .ask(questions) }
    var findings: [Finding] = []
    while findings.count < Self.findingsMax, !tellings.contains(where: \.telling.wantsPage), let key = firstKey {
      if let finding = takeFirst(key) { findings.append(finding) }
    }
    if !findings.isEmpty { return .take(findings) }
    return tellings.contains(where: \.telling.wantsPage) ? next() : .finished
  }

  /// One has told what it holds behind the last key that it had told of before.
  package mutating func take(_ page: [HeldKey], isLast: Bool, from source: Member) {
    // A page without an end says nothing of what is behind it.
    guard isLast || !page.isEmpty else { return fall(silent: source) }
    guard let index = tellings.firstIndex(where: { $0.member == source }) else { return }
    tellings[index].telling = Telling(
      page: page[...], last: page.last?.key ?? tellings[index].telling.last, isLast: isLast)
  }

  /// One gives no answer: the others may be enough.
  package mutating func fall(silent source: Member) {
    tellings.removeAll { $0.member == source }
    silent.append(source)
  }

  /// Whether most owners of each slot answer.
  private var isAnswered: Bool {
    silent.isEmpty || views.allSatisfy { view in view.map { $0.isQuorum(tellings.map(\.member)) } ?? true }
  }

  private var firstKey: Key? {
    tellings.compactMap(\.telling.page.first?.key).min { $0.bytes.lexicographicallyPrecedes($1.bytes) }
  }

  /// What its owners say of the first key of all. What lies on the disk of a host that does not own it counts for nothing.
  private mutating func takeFirst(_ key: Key) -> Finding? {
    let slot = slot(key)
    let view = slot.group == group ? views[slot.place] : nil
    var reading = view.map { Reading($0) }
    var held: [Member: HeldKey] = [:]
    for index in tellings.indices {
      let member = tellings[index].member
      if tellings[index].telling.page.first?.key == key { held[member] = tellings[index].telling.page.removeFirst() }
    }
    guard let view else { return nil }
    let unreadable = Set(view.voters.filter { held[$0]?.isUnreadable == true })
    // Floors say nothing here: they are for who proposes something.
    for member in view.voters where !unreadable.contains(member) && tellings.contains(where: { $0.member == member }) {
      let own = held[member].map { AcceptedVersion(ballot: $0.ballot, descriptor: $0.descriptor, hasBytes: true) }
      guard
        let outcome = reading?.take(.holds(AcceptorState(held: own, floor: .none)), asked: member, member: member)
      else { continue }
      return finding(outcome, key)
    }
    guard unreadable.isEmpty else { return .unreadable(key, at: unreadable) }
    return reading.flatMap { finding($0.end(), key) }
  }

  private func finding(_ outcome: Reading.Outcome, _ key: Key) -> Finding? {
    switch outcome {
    case .chosen(nil, _, _): nil
    case .chosen(let held?, let holders, _):
      .decided(HeldKey(key: key, ballot: held.ballot, descriptor: held.descriptor), holders: holders)
    case .unsettled, .unavailable: .unsettled(key)
    }
  }
}
