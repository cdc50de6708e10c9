import KVCore

/// Merges the listings of several owners into one, if values have several copies.
///
/// An acknowledged write is on a majority of the key's owners, and any two majorities overlap. So if a majority lists
/// the same value, or a majority lacks the key, no write that was acknowledged before the listing contradicts it.
/// Otherwise the key's register must be read. A concurrent write may be listed even though it later fails.
///
/// A common prefix is listed if any owner has a key below it, so that none is omitted. It may therefore appear after
/// all its keys were deleted, until an owner that missed the deletions is repaired.
package struct MergedListing: Sendable {
  /// The result of merging the owners' entries for one name.
  package enum Finding: Equatable, Sendable {
    /// An entry of the merged listing.
    case entry(ListEntry)
    /// The owners disagree, so the key must be read. `listed` has the values that they list.
    case unsure(Key, listed: [ListedValue])

    package var isUnsure: Bool { if case .unsure = self { true } else { false } }
  }

  /// A cursor over one member's page.
  private struct Part {
    let member: Member
    let entries: [ListEntry]
    private var index = 0
    /// The name of the next entry; nil after the last.
    private(set) var name: [UInt8]?

    init(member: Member, entries: [ListEntry]) {
      (self.member, self.entries, name) = (member, entries, entries.first?.name)
    }

    mutating func popEntry() -> ListEntry {
      index += 1
      name = index < entries.count ? entries[index].name : nil
      return entries[index - 1]
    }
  }

  /// The first name that is beyond some member's page, if any. The merged listing ends before this name.
  private let end: [UInt8]?
  private let layout: Layout
  private let slot: @Sendable (Key) -> Slot
  private var parts: [Part]

  /// `pages` are the sorted pages of the members that responded and are not given up. If they include less than a
  /// majority of a key's owners, their entries are taken to be all that exists.
  package init(
    _ pages: [Member: ListPage], _ layout: Layout, slot: @escaping @Sendable (Key) -> Slot
  ) {
    (self.layout, self.slot) = (layout, slot)
    parts = pages.map { Part(member: $0.key, entries: $0.value.entries) }
    end = pages.values.compactMap(\.next).min { $0.lexicographicallyPrecedes($1) }
  }

  /// Returns the next findings in order: at most `countMax`, of which at most `unsureMax` are unsure. Returns an empty
  /// array at the end.
  package mutating func next(_ countMax: Int, unsureMax: Int) -> [Finding] {
    var findings: [Finding] = []
    var unsureCount = 0
    while findings.count < countMax, unsureCount < unsureMax, let finding = next() {
      if finding.isUnsure { unsureCount += 1 }
      findings.append(finding)
    }
    return findings
  }

  /// The name at which the listing continues: the first unmerged name, or `end`; nil if nothing is left.
  package var resumePosition: [UInt8]? {
    var first = end
    for index in parts.indices {
      if let name = parts[index].name, first.map(name.lexicographicallyPrecedes) ?? true { first = name }
    }
    return first
  }

  private mutating func next() -> Finding? {
    while let name = resumePosition, name != end {
      if let finding = finding(takeEntries(name)) { return finding }
    }
    return nil
  }

  private mutating func takeEntries(_ name: [UInt8]) -> [(member: Member, entry: ListEntry)] {
    var taken: [(member: Member, entry: ListEntry)] = []
    taken.reserveCapacity(layout.current.copies)
    for part in parts.indices where parts[part].name == name {
      taken.append((parts[part].member, parts[part].popEntry()))
    }
    return taken
  }

  /// Merges the members' entries for one name. Returns nil if there is nothing to list.
  private func finding(_ reported: [(member: Member, entry: ListEntry)]) -> Finding? {
    if let entry = reported.first?.entry, reported.dropFirst().allSatisfy({ $0.entry == entry }),
      let key = try? Key(entry.name)
    {
      let view = layout.view(of: slot(key))
      if reported.count(where: { view.owners.contains($0.member) }) >= view.quorumCount { return .entry(entry) }
    }
    return findingWithoutAgreement(reported)
  }

  private func findingWithoutAgreement(_ reported: [(member: Member, entry: ListEntry)]) -> Finding? {
    var values: [(member: Member, value: ListedValue)] = []
    for (member, entry) in reported {
      guard case .value(let value) = entry else { return .entry(entry) }
      values.append((member, value))
    }
    guard let name = values.first?.value.key, let key = try? Key(name) else { return nil }
    // While a group moves, its current owners have every acknowledged write, whereas the next owners are still
    // fetching.
    let view = layout.view(of: slot(key))
    let owners = view.owners
    let isMajority = { (count: Int) in count >= view.quorumCount }
    let listed = values.filter { owners.contains($0.member) }
    let answeredCount = parts.count { owners.contains($0.member) }
    guard isMajority(answeredCount) else {
      return Self.newest(values.map(\.value)).map { .entry(.value($0)) }
    }
    for (_, value) in listed where isMajority(listed.count { $0.value == value }) { return .entry(.value(value)) }
    // A delete marker gets another name when it is replaced, so it may have a majority under neither name.
    let isMarker = key.clientKeyAndVersion.map { $0.number == nil } == true && !listed.isEmpty
    return isMajority(answeredCount - listed.count) && !isMarker ? nil : .unsure(key, listed: listed.map(\.value))
  }

  /// Returns the most recently written of the values that are listed for a key.
  package static func newest(_ values: [ListedValue]) -> ListedValue? {
    values.max { $0.modifiedAt.secondsSince1970 < $1.modifiedAt.secondsSince1970 }
  }
}

extension Layout {
  /// Returns whether values have copies, and the cluster keeps a majority of each value's copies and a quorum for the
  /// layout without `gone`. If so, none of those members needs to be given up.
  package func canContinueWithout(_ gone: Set<Member>) -> Bool {
    // Of two hosts, one may hold only a single copy of each value and still be needed to decide a layout.
    let canDecide = !current.hasDisks || isQuorum(Set(members.filter { !gone.contains($0.member) }.map(\.disk)))
    return isReplicated && hasMajorities(without: gone) && canDecide
  }

  /// Returns whether a majority of each key's owners remains without the `missing` members.
  ///
  /// During a move this must hold for the next owners too: once a majority of them uses a later layout, the previous
  /// owners may no longer know what is decided. The result is true if only members that were given up are missing,
  /// since the remaining ones have all that exists.
  package func hasMajorities(without missing: Set<Member>) -> Bool {
    if missing.isSubset(of: lost) { return true }
    return lists.allSatisfy { $0.keepsMajorities(without: missing) }
  }
}
