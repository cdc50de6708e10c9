import KVCore
import Testing

@testable import KVReplica

@Suite struct RepeatedErrorTests {
  @Test func isLoggedWhenItIsNewOrChangesAndOnceAnHour() {
    var error = ErrorLogThrottle()
    let start = Instant(nanoseconds: 5)
    let steps: [(text: String?, seconds: Int, isLogged: Bool)] = [
      (nil, 0, false), ("a", 1, true), ("a", 2, false), ("a", 3599, false), ("a", 3601, true), ("a", 3602, false),
      ("b", 3603, true), ("a", 3603, false), ("b", 3603, false), (nil, 3604, false), ("b", 3605, true),
      ("b", 3606, false),
    ]
    for step in steps {
      #expect(error.note(step.text, at: start.advanced(by: .seconds(step.seconds))) == step.isLogged, "\(step)")
      #expect(error.text == step.text)
    }
  }

  @Test func theErrorsOfFiftyHostsAreLoggedOnceEach() {
    var error = ErrorLogThrottle()
    let logged = (0..<500).count { error.note("node\($0 % 50) is refused", at: Instant(nanoseconds: 1)) }
    #expect(logged == 50)
  }
}
