import Testing

@testable import KVStore

@Suite struct ReadBehindTests {
  @Test func aValueThatFitsIntoMemoryStaysThere() {
    var readBehind = PageCacheDropBehind(offsets: 0..<1 << 30, memoryBytes: 4 << 30)
    #expect(readBehind.rangeToDropAfterAdvancing(to: 1 << 30) == nil)
  }

  @Test func whatALargeValueNeedsNoMoreIsDroppedInStepsAndWithoutGaps() {
    let start = 1000
    var readBehind = PageCacheDropBehind(offsets: start..<2 << 30, memoryBytes: 4 << 30)
    let first = start + PageCacheDropBehind.lagBytes + PageCacheDropBehind.stepBytes
    #expect(readBehind.rangeToDropAfterAdvancing(to: first - 1) == nil)
    #expect(readBehind.rangeToDropAfterAdvancing(to: first) == start..<start + PageCacheDropBehind.stepBytes)
    #expect(readBehind.rangeToDropAfterAdvancing(to: first + 1) == nil)
    let second = first + 2 * PageCacheDropBehind.stepBytes
    #expect(
      readBehind.rangeToDropAfterAdvancing(to: second) == start + PageCacheDropBehind.stepBytes..<second
        - PageCacheDropBehind.lagBytes)
  }
}
