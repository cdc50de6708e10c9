import KVCore
import KVLinux
import Synchronization

/// The parts of one value, moved from or to several hosts at once: one part at a time for each host.
///
/// Only hosts that the user or the configuration names are asked: a token must not go to an address that a node has told.
final class SideBySide<Part: Sendable>: Sendable {
  /// Moves one part, and counts its bytes as they go.
  typealias Work = @Sendable (Part, NodeConnection, _ moved: (Int) -> Void) async throws(CommandError) -> Void

  private static var hostsMax: Int { 64 }

  private let waiting: Mutex<[Part]>
  private let failed = Atomic(false)
  private let fits: @Sendable (Part, _ host: String) -> Bool
  private let work: Work

  /// `fits` says whether a part is for a host.
  init(_ parts: [Part], fits: @escaping @Sendable (Part, String) -> Bool = { _, _ in true }, work: @escaping Work) {
    (self.fits, self.work) = (fits, work)
    waiting = Mutex(parts)
  }

  /// Whether a part has failed at a host, whatever became of it later.
  var hasFailed: Bool { failed.load(ordering: .relaxed) }

  /// Returns the parts that were not moved. A host that fails is left out; the caller's own attempt says why.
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
    // The question also finds a host that hangs, before it holds up a part.
    let name = try await LayoutQuestion.report(NodeConnection.open([host], limits.forState, subject: subject)).node
    let connection = try await NodeConnection.open([host], limits, subject: subject)
    while connection.isReusable, let part = take(for: name) {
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

  private func take(for host: String) -> Part? {
    waiting.withLock { waiting in waiting.firstIndex { fits($0, host) }.map { waiting.remove(at: $0) } }
  }
}
