import KVCore
import KVHTTP
import KVLinux
import Synchronization

/// Checks that every host permits a change before a command modifies the first of many values.
///
/// Hosts can decide differently: without an access key, each serves the clients on its own machine and refuses all
/// others. Because each key's request goes to its owner, the command would otherwise change some values and then fail.
final class PermissionCheck: Sendable {
  /// The kind of change to check, with its HTTP method as the raw value.
  enum Change: String, Sendable {
    case store = "PUT"
    case delete = "DELETE"
  }

  /// How long to wait for a host. A host that does not respond is not counted as refusing.
  private static let responseTimeout = Duration.seconds(3)
  /// No value has this tag, so a request under this condition changes nothing. Hosts check permissions before
  /// conditions.
  private static let unmatchableEntityTag = "\"xxh3-\(String(repeating: "0", count: 32))\""

  private let nodes: Nodes
  private let refusals = Mutex<[Change: Task<CommandError?, Never>]>([:])

  init(_ nodes: Nodes) { self.nodes = nodes }

  /// Returns a one-line error if any host refuses this kind of change, and otherwise nil. The hosts are queried only
  /// once, with the first key, and the result is cached.
  func refusal(of change: Change, _ key: Key) async -> CommandError? {
    let executor = IOExecutor.current
    let answer = refusals.withLock { refusals in
      if let known = refusals[change] { return known }
      let asked = Task(executorPreference: executor) { await self.probeAllNodes(change, key) }
      refusals[change] = asked
      return asked
    }
    return await answer.value
  }

  private func probeAllNodes(_ change: Change, _ key: Key) async -> CommandError? {
    // Without a peer list, all requests go to the first node that was named.
    let only = nodes.configuration.peers.isEmpty ? nodes.all.first : nil
    let answers = await nodes.mapConcurrently { endpoint in
      only.map { $0 == endpoint } ?? true ? await self.probe(endpoint, change, key) : nil
    }
    return answers.lazy.compactMap(\.self).first
  }

  private func probe(_ endpoint: Endpoint, _ change: Change, _ key: Key) async -> CommandError? {
    var limits = nodes.configuration.limits
    limits.idleTimeout = min(limits.idleTimeout, Self.responseTimeout)
    var head = HTTPRequestHead(method: change.rawValue, target: HTTPTarget(key: key.bytes))
    head.fields.append("If-Match", Self.unmatchableEntityTag)
    if change == .store { head.fields.append("Content-Length", "0") }
    let (verb, participle) = change == .store ? ("PUT", "stored") : ("DEL", "deleted")
    do throws(CommandError) {
      let connection = try await NodeConnection.open([endpoint], limits, subject: "\(verb) \(key)")
      let answer = try await connection.sendRequest(head)
      guard answer.status == 401 || answer.status == 403 else { return nil }
      let reason = try await connection.failure(answer, method: change.rawValue).line.reason
      return CommandError(
        .failure, "\(verb): nothing was \(participle), since \(endpoint.name ?? "\(endpoint)") refuses it: \(reason)")
    } catch {
      return nil
    }
  }
}
