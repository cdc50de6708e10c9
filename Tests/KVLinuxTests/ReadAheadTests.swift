import Testing
import TestSupport

@testable import KVLinux

@Suite struct ReadAheadTests {
  @Test(arguments: 0..<20) func eachWantedByteIsAskedForOnceAndInTime(round: Int) {
    var generator = SeededGenerator(round: round, 8)
    let start = generator.size(through: 1 << 30)
    let wanted = start..<start + .random(in: 1...100 << 20, using: &generator)
    var (readAhead, rest, requestedEnd) = (ReadAhead(), wanted, start)
    while !rest.isEmpty {
      if let window = readAhead.window(before: rest) {
        #expect(window == (requestedEnd..<wanted.upperBound).prefix(ReadAhead.windowBytes))
        requestedEnd = window.upperBound
      }
      #expect(requestedEnd - rest.lowerBound <= ReadAhead.windowBytes + ReadAhead.marginBytes)
      rest = rest.dropFirst(.random(in: 1...ReadAhead.marginBytes, using: &generator))
      #expect(rest.lowerBound <= requestedEnd)
    }
  }
}
