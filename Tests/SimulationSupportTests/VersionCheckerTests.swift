import SimulationSupport
import Testing

/// Which histories with versions the simulation accepts. The ids c, b and a are written in this order.
@Suite struct VersionCheckerTests {
  private typealias Step = (kind: VersionOperation.Kind, ids: [String], result: VersionOperation.Result)

  private let written: [Step] = [(.put(expected: nil), ["c"], .done), (.put(expected: "c"), ["b"], .done)]

  /// Judges the steps as one after another, after c and b were written.
  private func accepts(_ steps: Step..., promotes: Bool = true) -> Bool {
    let operations = (written + steps).enumerated().map { place, step in
      VersionOperation(
        step.kind, ids: step.ids, begun: Double(place),
        ended: step.result == .unknown ? .infinity : Double(place) + 0.5,
        result: step.result)
    }
    return VersionChecker(operations, firstID: nil, promotes: promotes).isLinearizable
  }

  @Test func aListingHasExactlyTheAcknowledgedWrites() {
    #expect(accepts((.list, ["b", "c"], .done)))
    #expect(!accepts((.list, ["b"], .done)))
    #expect(!accepts((.put(expected: "c"), ["a"], .refused), (.list, ["a", "b", "c"], .done)))
    #expect(!accepts((.put(expected: nil), ["a"], .nothing), (.list, ["a", "b", "c"], .done)))
  }

  @Test func idsRise() {
    #expect(accepts((.delete, ["a"], .done)))
    #expect(!accepts((.delete, ["d"], .done)))
  }

  @Test func aRemovalInDoubtTakesEffectLaterButIsNotUndone() {
    let (removal, present, absent): (Step, Step, Step) = (
      (.remove("c"), [], .unknown), (.read("c", nil), [], .done), (.read("c", nil), [], .absent)
    )
    #expect(accepts(removal, present, absent))
    #expect(!accepts(removal, absent, present))
    #expect(!accepts(removal, (.hold("c", true), [], .done), absent))
  }

  @Test func aLockedVersionStays() {
    #expect(accepts((.retain("c", day: 2), [], .done), (.remove("c"), [], .refused)))
    #expect(!accepts((.retain("c", day: 2), [], .done), (.remove("c"), [], .done)))
    #expect(!accepts((.retain("c", day: 2), [], .done), (.retain("c", day: 1), [], .done)))
    #expect(!accepts((.remove("c"), [], .refused)))
  }

  @Test(arguments: [true, false]) func theVersionBeforeARemovedOneMayBecomeCurrent(promotes: Bool) {
    #expect(accepts((.remove("b"), [], .done), (.get, ["c"], .done), promotes: promotes) == promotes)
    #expect(accepts((.remove("b"), [], .done), (.get, [], .done), promotes: promotes) != promotes)
  }
}
