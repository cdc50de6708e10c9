import KVCore
import TestSupport
import Testing

@testable import KVReplica

/// Only an attempt with a stale layout is repeated, with the current snapshot, and not for ever.
@Suite(.hangLimit) struct StaleLayoutTests {
  private let current = CurrentCluster(Cluster(Configuration(nodeName: "0")))
  private static let failure = Failure(.misdirected, "GET key: another host owns it")

  @Test func eachRetryGetsTheCurrentSnapshot() async throws {
    try await Wire.test {
      var seen: [String] = []
      try await current.retryingIfStale(current.value, for: .seconds(3600)) { cluster throws(ExchangeError) in
        seen.append(cluster.configuration.nodeName)
        _ = current.replace(by: Configuration(nodeName: "\(seen.count)"))
        if seen.count < 3 { throw .staleLayout(Self.failure) }
      }
      #expect(seen == ["0", "1", "2"])
    }
  }

  @Test(arguments: [(ExchangeError.staleLayout(failure), 2), (.refused(failure), 1)])
  func whatDoesNotPassIsRefused(thrown: ExchangeError, attemptCount: Int) async throws {
    try await Wire.test {
      var count = 0
      var refusal: Failure?
      do throws(ExchangeError) {
        try await current.retryingIfStale(current.value, for: .zero) { _ throws(ExchangeError) -> Void in
          count += 1
          throw thrown
        }
      } catch {
        if case .refused(let failure) = error { refusal = failure }
      }
      #expect(refusal == Self.failure)
      #expect(count == attemptCount)
    }
  }
}
