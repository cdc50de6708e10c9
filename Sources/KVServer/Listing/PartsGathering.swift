import KVLinux
import KVReplica

/// Asks disks for their parts of an answer, all at once. Slow ones are asked only if another one fails, or takes its time.
struct PartsGathering<Part: Sendable>: Sendable {
  typealias Outcome = Result<Part, ExchangeError>

  private enum News: Sendable {
    case part(String, Outcome)
    case othersAreLate
    case patienceIsOver
  }

  let peers: any PeerQuestions
  let network: IOExecutor
  /// How long the others are waited for once enough have answered.
  let patience: Duration
  let part: @Sendable (String) async -> Outcome

  /// What they answer, by name.
  func parts(of hosts: Set<String>, isWhole: ([String: Outcome]) -> Bool) async -> [String: Outcome] {
    await withTaskGroup(of: News.self) { group in
      func ask(_ hosts: Set<String>) {
        for host in hosts { group.addTask(executorPreference: network) { .part(host, await part(host)) } }
      }
      func expect(_ news: News) {
        group.addTask(executorPreference: network) {
          _ = await IOExecutor.current.wait(until: .after(patience))
          return news
        }
      }
      var unasked = hosts.filter(peers.isSlow)
      ask(hosts.subtracting(unasked))
      if !unasked.isEmpty { expect(.othersAreLate) }
      var parts: [String: Outcome] = [:]
      var isPatient = false
      defer { group.cancelAll() }
      while let news = await group.next() {
        var isShort = false
        switch news {
        case .part(let host, let part):
          parts[host] = part
          if case .failure = part { isShort = true }
        case .othersAreLate: isShort = true
        case .patienceIsOver: group.cancelAll()
        }
        let (isAnswered, isWhole) = (parts.count + unasked.count == hosts.count, isWhole(parts))
        if isAnswered, isWhole || unasked.isEmpty { break }
        if !isWhole, isShort || isAnswered { ask(exchange(&unasked, with: [])) }
        guard !isPatient, isWhole else { continue }
        isPatient = true
        expect(.patienceIsOver)
      }
      return parts
    }
  }
}
