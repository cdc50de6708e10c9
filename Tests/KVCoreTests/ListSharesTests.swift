import KVCore
import Testing

@Suite struct ListSharesTests {
  private func page(_ names: Range<UInt8>, next: UInt8?) -> ListPage {
    ListPage(entries: names.map { .group([$0]) }, next: next.map { [$0] })
  }

  @Test(arguments: [3, 5, 20, 50]) func allHostsTogetherAreAskedForLittleMoreThanTheCopies(hostCount: Int) {
    let share = ListRequest(prefix: []).perHostRequest(copies: 3, hostCount: hostCount)
    #expect((3000...5000).contains(share.limit * hostCount))
  }

  @Test func aShortPageIsFilled() {
    var request = ListRequest(prefix: [])
    request.limit = 10
    #expect(request.rest(after: page(0..<10, next: 10)) == nil)
    #expect(request.rest(after: page(0..<4, next: nil)) == nil)
    let short = page(0..<4, next: 4)
    #expect(request.rest(after: short)?.from == [4])
    #expect(request.rest(after: short)?.limit == 6)
    #expect(short.followed(by: page(4..<10, next: 10), limit: 10) == page(0..<10, next: 10))
    #expect(short.followed(by: page(4..<6, next: nil), limit: 10) == page(0..<6, next: nil))
  }
}
