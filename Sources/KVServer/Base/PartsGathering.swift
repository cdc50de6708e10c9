import KVLinux
import KVReplica

/// Requests the parts of a result from several disks concurrently. Disks that are known to be slow are asked only if
/// another disk fails or is late.
struct PartsGathering<Part: Sendable>: Sendable {
  typealias Outcome = Result<Part, ExchangeError>

  /// An event that the gathering loop waits for: a disk's response or a timer.
  private enum GatherEvent: Sendable {
    case part(String, Outcome)
    case othersAreLate
    case patienceIsOver
  }

  let peers: any PeerTextClient
  let network: IOExecutor
  /// How long to wait for the remaining disks once enough have responded.
  let stragglerTimeout: Duration
  let part: @Sendable (String) async -> Outcome

  /// Returns the outcomes by disk name. `isWhole` decides whether the outcomes so far are enough.
  func parts(of hosts: Set<String>, isWhole: ([String: Outcome]) -> Bool) async -> [String: Outcome] {
    await withTaskGroup(of: GatherEvent.self) { group in
      func ask(_ hosts: Set<String>) {
        for host in hosts { group.addTask(executorPreference: network) { .part(host, await part(host)) } }
      }
      func expect(_ news: GatherEvent) {
        group.addTask(executorPreference: network) {
          _ = await IOExecutor.current.wait(until: .after(stragglerTimeout))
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
