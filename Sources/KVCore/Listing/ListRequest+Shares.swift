/// Divides a page among the hosts, so that its cost does not grow with their number.
///
/// Keys are distributed by a hash, so each host is asked for its expected share of the page plus a margin. A host may
/// have more, because of its weight or because groups appear on all hosts. The page is then short, and a second request
/// without the reduced limit fills it.
extension ListRequest {
  /// Returns the first request to send to each host. The margin is at least four standard deviations.
  package func perHostRequest(copies: Int, hostCount: Int) -> ListRequest {
    var share = self
    // Reserved keys may all be in one slot.
    if !listsReservedKeys { share.limit = min(limit, limit * copies / hostCount * 9 / 8 + 33) }
    return share
  }

  /// Returns the request for the entries that `page` still lacks, or nil if the page is full or is the last one.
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
  /// Merges this page and the following one into a page of at most `limit` entries.
  package func followed(by other: ListPage, limit: Int) -> ListPage {
    var gathering = ListPageBuilder(limit: limit)
    for entry in entries + other.entries { gathering.insert(entry) }
    if let next = other.next { gathering.end(before: next) }
    var page = gathering.page()
    page.missingNodes = Set(missingNodes + other.missingNodes).sorted()
    return page
  }
}
