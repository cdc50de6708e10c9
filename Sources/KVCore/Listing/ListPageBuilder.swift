/// Builds a listing page from the first entries, in key order, of an input that may arrive in any order.
///
/// Entries that can no longer be on the page are dropped at once. The others are sorted and truncated whenever there
/// are twice as many as the page holds. Memory is therefore proportional to the page size, and time is nearly linear in
/// the number of entries.
package struct ListPageBuilder: Sendable {
  private static let slackEntries = 1024

  private let limit: Int
  private var entries: [ListEntry] = []
  private var textBytes = 0
  /// Whether all entries have arrived in ascending order, which is the usual case.
  private var isInOrder = true
  private var next: [UInt8]?

  /// Starts an empty page of at most `limit` entries.
  package init(limit: Int) {
    precondition(limit > 0, "a page has room for an entry")
    self.limit = limit
  }

  /// Adds an entry, unless it is known to fall beyond the end of the page.
  package mutating func insert(_ entry: ListEntry) {
    if let next, !entry.name.lexicographicallyPrecedes(next) { return }
    if isInOrder, let last = entries.last { isInOrder = last.name.lexicographicallyPrecedes(entry.name) }
    entries.append(entry)
    textBytes += entry.textBytes
    if entries.count > 2 * limit + Self.slackEntries || textBytes > 2 * ListPage.textBytesMax { truncateToLimit() }
  }

  /// Ends the page before `name`, because the entries from that name on are not all known.
  package mutating func end(before name: [UInt8]) {
    if let next, !name.lexicographicallyPrecedes(next) { return }
    next = name
  }

  /// Whether the page is full. If entries arrive in order, no later entry can be on the page.
  package var isFull: Bool { entries.count > limit || textBytes > ListPage.textBytesMax }

  /// Finishes and returns the page.
  package consuming func page() -> ListPage {
    truncateToLimit()
    skipGroup()
    return ListPage(entries: entries, next: next)
  }

  /// Moves `next` past the page's last group if it points into that group, which happens when nodes stop at different
  /// keys. Otherwise the next page would list the group again.
  private mutating func skipGroup() {
    guard case .group(let group) = entries.last, let end = next, end.starts(with: group) else { return }
    next = Self.firstName(behind: group)
  }

  /// Returns the first name that sorts after all names with the prefix `group`, or nil if there is none.
  package static func firstName(behind group: [UInt8]) -> [UInt8]? {
    guard let last = group.lastIndex(where: { $0 < 0xFF }) else { return nil }
    return group[..<last] + [group[last] + 1]
  }

  private mutating func truncateToLimit() {
    if !isInOrder { sort() }
    // Keeps at least one entry, however long it is, so that paging always makes progress.
    while let last = entries.last {
      if next.map(last.name.lexicographicallyPrecedes) ?? true {
        guard entries.count > 1, isFull else { return }
        next = last.name
      }
      textBytes -= entries.removeLast().textBytes
    }
  }

  /// Sorts the entries and removes duplicate names.
  private mutating func sort() {
    let sorted = entries.sorted { $0.name.lexicographicallyPrecedes($1.name) }
    (entries, textBytes, isInOrder) = ([], 0, true)
    for entry in sorted where entry.name != entries.last?.name {
      entries.append(entry)
      textBytes += entry.textBytes
    }
  }
}
