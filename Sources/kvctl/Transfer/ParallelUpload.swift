import KVCore
import KVLinux
import Synchronization

/// Transfers the parts of one value to or from several hosts in parallel, one part at a time for each host.
///
/// Only hosts named by the user or the configuration are contacted, because an access key must not be sent to an
/// address that a node has supplied.
final class ParallelUpload<Part: Sendable>: Sendable {
  /// Transfers one part, and reports the transferred byte counts to `moved`.
  typealias Work = @Sendable (Part, NodeConnection, _ moved: (Int) -> Void) async throws(CommandError) -> Void

  private static var hostsMax: Int { 64 }

  private let waiting: Mutex<[Part]>
  private let failed = Atomic(false)
  private let isEligibleHost: @Sendable (Part, _ host: String) -> Bool
  private let work: Work

  /// Creates a transfer. `isEligibleHost` returns whether a part may be transferred to or from the named host.
  init(
    _ parts: [Part], isEligibleHost: @escaping @Sendable (Part, String) -> Bool = { _, _ in true }, work: @escaping Work
  ) {
    (self.isEligibleHost, self.work) = (isEligibleHost, work)
    waiting = Mutex(parts)
  }

  /// Whether any part has failed on a host, even if another host transferred it later.
  var hasFailed: Bool { failed.load(ordering: .relaxed) }

  /// Runs the transfer and returns the parts that were not transferred. A host that fails is dropped silently; the
  /// caller's own attempt at the remaining parts reports the reason.
  func run(on nodes: Nodes, subject: String, moved: (Int) -> Void) async -> [Part] {
    let (counts, counting) = AsyncStream.makeStream(of: Int.self)
    let (hosts, limits, executor) = (nodes.all.prefix(Self.hostsMax), nodes.configuration.limits, IOExecutor.current)
    await withDiscardingTaskGroup { group in
      group.addTask(executorPreference: executor) {
        _ = await hosts.concurrentMap(on: executor) { host in
          (try? await self.moveParts(at: host, limits, subject) { counting.yield($0) }) != nil
        }
        counting.finish()
      }
      for await count in counts { moved(count) }
    }
    return waiting.withLock { $0 }
  }

  private func moveParts(
    at host: Endpoint, _ limits: Limits, _ subject: String, moved: (Int) -> Void
  ) async throws(CommandError) {
    // This request also detects a hung host before it can hold up a part.
    let name = try await LayoutClient.report(NodeConnection.open([host], limits.withShortTimeout, subject: subject))
      .node
    let connection = try await NodeConnection.open([host], limits, subject: subject)
    while connection.isReusable, let part = claimPart(for: name) {
      var byteCount = 0
      do throws(CommandError) {
        try await work(part, connection) {
          byteCount += $0
          moved($0)
        }
      } catch {
        moved(-byteCount)
        failed.store(true, ordering: .relaxed)
        waiting.withLock { $0.insert(part, at: 0) }
        throw error
      }
    }
  }

  private func claimPart(for host: String) -> Part? {
    waiting.withLock { waiting in waiting.firstIndex { isEligibleHost($0, host) }.map { waiting.remove(at: $0) } }
  }
}
