/// How a page is divided among hosts, so that its cost does not grow with their number.
///
/// Keys are spread by a hash, so each host is asked for its expected part of the page and a margin. If one has more, because of its
/// weight or because groups are on all hosts, the page comes out short, and a second request without that limit fills it.
extension ListRequest {
  /// What each host is asked for first. The margin is at least four standard deviations.
  package func share(copies: Int, hostCount: Int) -> ListRequest {
    var share = self
    // The nodes' own keys may all lie in one slot.
    if !isOfReserved { share.limit = min(limit, limit * copies / hostCount * 9 / 8 + 33) }
    return share
  }

  /// What a page lacks; nil if it is full, or the last.
  package func rest(after page: ListPage) -> ListRequest? {
    guard let next = page.next, page.entries.count < limit,
      page.entries.reduce(0, { $0 + $1.textBytes }) < ListPage.textBytesMax * 7 / 8
    else { return nil }
    var rest = self
    (rest.from, rest.limit) = (next, limit - page.entries.count)
    return rest
  }
}

extension ListPage {
  /// One page of this and the next.
  package func followed(by other: ListPage, limit: Int) -> ListPage {
    var gathering = ListGathering(limit: limit)
    for entry in entries + other.entries { gathering.insert(entry) }
    if let next = other.next { gathering.end(before: next) }
    var page = gathering.page()
    page.missing = Set(missing + other.missing).sorted()
    return page
  }
}
