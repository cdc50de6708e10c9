import KVCore
import KVHTTP
import KVLinux
import Synchronization

/// Asks every host, before a command changes the first of many values, whether it allows that.
///
/// Hosts can answer differently: without a token each serves the clients on its own machine, and refuses those on others. Since
/// the owner of each key is asked, such a command would otherwise change some values and then fail.
final class PermissionCheck: Sendable {
  enum Change: String, Sendable {
    case store = "PUT"
    case delete = "DELETE"
  }

  /// For how long a host is waited for. One that does not answer has refused nothing.
  private static let answerTimeout = Duration.seconds(3)
  /// No value has this tag, so a request under this condition changes nothing. Hosts check permissions before conditions.
  private static let tagOfNoValue = "\"xxh3-\(String(repeating: "0", count: 32))\""

  private let nodes: Nodes
  private let refusals = Mutex<[Change: Task<CommandError?, Never>]>([:])

  init(_ nodes: Nodes) { self.nodes = nodes }

  /// Why a host refuses such a change, in one line; nil if none does. All hosts are asked once, about the first key.
  func refusal(of change: Change, _ key: Key) async -> CommandError? {
    let executor = IOExecutor.current
    let answer = refusals.withLock { refusals in
      if let known = refusals[change] { return known }
      let asked = Task(executorPreference: executor) { await self.askAll(change, key) }
      refusals[change] = asked
      return asked
    }
    return await answer.value
  }

  private func askAll(_ change: Change, _ key: Key) async -> CommandError? {
    // Without a list of hosts, the first one that was named does everything.
    let only = nodes.configuration.peers.isEmpty ? nodes.all.first : nil
    let answers = await nodes.each { endpoint in
      only.map { $0 == endpoint } ?? true ? await self.ask(endpoint, change, key) : nil
    }
    return answers.lazy.compactMap(\.self).first
  }

  private func ask(_ endpoint: Endpoint, _ change: Change, _ key: Key) async -> CommandError? {
    var limits = nodes.configuration.limits
    limits.idleTimeout = min(limits.idleTimeout, Self.answerTimeout)
    var head = HTTPRequestHead(method: change.rawValue, target: HTTPTarget(key: key.bytes))
    head.fields.append("If-Match", Self.tagOfNoValue)
    if change == .store { head.fields.append("Content-Length", "0") }
    let (verb, participle) = change == .store ? ("PUT", "stored") : ("DEL", "deleted")
    do throws(CommandError) {
      let connection = try await NodeConnection.open([endpoint], limits, subject: "\(verb) \(key)")
      let answer = try await connection.ask(head)
      guard answer.status == 401 || answer.status == 403 else { return nil }
      let reason = try await connection.failure(answer, method: change.rawValue).line.reason
      return CommandError(
        .failure, "\(verb): nothing was \(participle), since \(endpoint.name ?? "\(endpoint)") refuses it: \(reason)")
    } catch {
      return nil
    }
  }
}
