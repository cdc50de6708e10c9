import KVCore

/// Merges the key listings of a moving group's current owners in byte order, and determines for a next owner which
/// values are chosen.
///
/// Each owner is asked for its keys page by page, under the layout in which the group moves. No round of an earlier
/// layout can then reach a decision without the owners that have responded. A member that stays an owner runs a survey
/// too: it may have missed decisions, and it counts towards the next owners' quorum as soon as it reports that it is
/// synced.
package struct GroupSurvey: Sendable {
  /// The survey's result for one key.
  package enum Finding: Hashable, Sendable {
    /// A majority of the key's owners hold this version.
    case decided(HeldKey, holders: [Member])
    /// The owners disagree, so a round must settle the key.
    case unsettled(Key)
    /// The key is unsettled, and these owners cannot read its file.
    case unreadable(Key, at: Set<Member>)

    package var mayBeLastCopy: Bool { if case .decided(_, let holders) = self { holders.count < 2 } else { true } }

    package var key: Key {
      switch self {
      case .decided(let held, _): held.key
      case .unsettled(let key), .unreadable(let key, _): key
      }
    }
  }

  /// The action that the driver must perform next.
  package enum Step: Hashable, Sendable {
    /// Request the next page of keys from each of these owners.
    case ask([Request])
    case apply([Finding])
    /// Too few owners of some slot respond. The listed members are the ones that do not.
    case stuck([Member])
    case finished
  }

  /// A request to one owner for the page of keys that follows `behind`.
  package struct Request: Hashable, Sendable {
    package let source: Member
    package let behind: Key?

    package init(source: Member, behind: Key?) { (self.source, self.behind) = (source, behind) }
  }

  /// The position in one owner's listing.
  private struct ListingProgress {
    var page: ArraySlice<HeldKey> = []
    /// The last key that the owner has listed. The owner has no unlisted keys up to this one.
    var last: Key?
    var isLast = false

    var wantsPage: Bool { page.isEmpty && !isLast }
  }

  /// The maximum number of findings in one step.
  package static let findingsMax = 500

  private let group: Int
  private let slot: @Sendable (Key) -> Slot
  /// The current owners of each slot, indexed by the slot's place in the group; nil for a slot that needs no
  /// comparison.
  private let views: [View?]
  /// The listings of the owners that respond, sorted by member number.
  private var cursors: [(member: Member, telling: ListingProgress)]
  private var unresponsiveMembers: [Member] = []

  /// Creates a survey of the keys that `member` needs from a moving group. Disks that were given up are not asked.
  package init(of group: Int, for member: Member, _ layout: Layout, slot: @escaping @Sendable (Key) -> Slot) {
    (self.group, self.slot) = (group, slot)
    let change = GroupChange(of: group, layout)
    views = Slot.all(inGroup: group).map { change.sources(of: $0, for: member) }
    let asked = Set(views.lazy.compactMap(\.?.owners).joined())
    cursors = asked.subtracting(layout.lost).sorted().map { ($0, ListingProgress()) }
    unresponsiveMembers = asked.intersection(layout.lost).sorted()
  }

  /// Returns the next action for the driver.
  package mutating func next() -> Step {
    guard hasRespondingQuorum else { return .stuck(unresponsiveMembers) }
    let requests = cursors.filter(\.telling.wantsPage).map {
      Request(source: $0.member, behind: $0.telling.last)
    }
    if !requests.isEmpty { return .ask(requests) }
    var findings: [Finding] = []
    while findings.count < Self.findingsMax, !cursors.contains(where: \.telling.wantsPage), let key = firstKey {
      if let finding = takeFirst(key) { findings.append(finding) }
    }
    if !findings.isEmpty { return .apply(findings) }
    return cursors.contains(where: \.telling.wantsPage) ? next() : .finished
  }

  /// Records the next page of keys from `source`.
  package mutating func record(_ page: [HeldKey], isLast: Bool, from source: Member) {
    // An empty page that is not the last makes no progress, so treat the owner as unresponsive.
    guard isLast || !page.isEmpty else { return markUnresponsive(silent: source) }
    guard let index = cursors.firstIndex(where: { $0.member == source }) else { return }
    cursors[index].telling = ListingProgress(
      page: page[...], last: page.last?.key ?? cursors[index].telling.last, isLast: isLast)
  }

  /// Records that `source` does not respond. The survey continues if the other owners form a quorum.
  package mutating func markUnresponsive(silent source: Member) {
    cursors.removeAll { $0.member == source }
    unresponsiveMembers.append(source)
  }

  /// Whether a quorum of each slot's owners responds.
  private var hasRespondingQuorum: Bool {
    unresponsiveMembers.isEmpty || views.allSatisfy { view in view.map { $0.isQuorum(cursors.map(\.member)) } ?? true }
  }

  private var firstKey: Key? {
    cursors.compactMap(\.telling.page.first?.key).min { $0.bytes.lexicographicallyPrecedes($1.bytes) }
  }

  /// Removes `key`, the smallest remaining key, from all listings and returns its finding. Copies on members that do
  /// not own the key are ignored.
  private mutating func takeFirst(_ key: Key) -> Finding? {
    let slot = slot(key)
    let view = slot.group == group ? views[slot.indexInGroup] : nil
    var reading = view.map { QuorumRead($0) }
    var held: [Member: HeldKey] = [:]
    for index in cursors.indices {
      let member = cursors[index].member
      if cursors[index].telling.page.first?.key == key { held[member] = cursors[index].telling.page.removeFirst() }
    }
    guard let view else { return nil }
    let unreadable = Set(view.voters.filter { held[$0]?.isUnreadable == true })
    // Floors are irrelevant here, because only a proposer needs them.
    for member in view.voters where !unreadable.contains(member) && cursors.contains(where: { $0.member == member }) {
      let own = held[member].map { AcceptedValue(ballot: $0.ballot, registerValue: $0.registerValue, hasBytes: true) }
      guard
        let outcome = reading?.record(.holds(AcceptorState(held: own, floor: .none)), asked: member, member: member)
      else { continue }
      return finding(outcome, key)
    }
    guard unreadable.isEmpty else { return .unreadable(key, at: unreadable) }
    return reading.flatMap { finding($0.end(), key) }
  }

  private func finding(_ outcome: QuorumRead.Outcome, _ key: Key) -> Finding? {
    switch outcome {
    case .chosen(nil, _, _): nil
    case .chosen(let held?, let holders, _):
      .decided(HeldKey(key: key, ballot: held.ballot, registerValue: held.registerValue), holders: holders)
    case .unsettled, .unavailable: .unsettled(key)
    }
  }
}
