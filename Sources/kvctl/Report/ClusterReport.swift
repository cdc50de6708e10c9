import KVCluster
import KVCore

/// What the nodes of a cluster told of themselves, and what of it does not go together.
struct ClusterReport: Equatable, Sendable {
  /// A node and its answer.
  struct Entry: Equatable, Sendable {
    enum Answer: Equatable, Sendable {
      case up(NodeStatus)
      /// Why there is no answer, in a sentence that names the node; or why it says nothing, although it runs.
      case down(reason: String, isRefusal: Bool = false)
    }

    let endpoint: Endpoint
    let answer: Answer

    var status: NodeStatus? { if case .up(let status) = answer { status } else { nil } }

    /// What the node is called where we know it, or what it calls itself.
    var name: String { endpoint.name ?? status?.node ?? "\(endpoint.address)" }
  }

  /// In the order of the peer list.
  let entries: [Entry]
  /// The fingerprint of the configuration that names the nodes, where there is one.
  let fingerprint: String?
  /// Which hosts store what, as one of them knows it.
  var layout: LayoutReport?

  /// What is wrong, a sentence each; empty if all is well.
  var problems: [String] {
    downNodes + unhealthyNodes + attention(isOnlyNoted: false) + wrongNames + fingerprintDifferences
      + accessDifferences
  }

  /// What is good to know, and nothing wrong: while hosts are upgraded one by one, their versions differ.
  var notes: [String] { attention(isOnlyNoted: true) + nearlyFull + versionDifferences }

  /// No problem for scripts, to which `kvctl status` has always ended with 0 while all hosts take values.
  private var nearlyFull: [String] {
    entries.filter { $0.state == .ok && $0.isNearlyFull }.map { "\($0.name) has less than 10 % of its disk free" }
  }

  /// Whether every node answered.
  var isReached: Bool { downNodes.isEmpty }

  /// How a change of the layout gets on, in the words of the nodes, each line once; what waits for the operator is a problem.
  var progress: [String] {
    let lines = entries.compactMap { entry in
      entry.status?.progress.flatMap { entry.status?.attention?.contains($0) == true ? nil : $0 }
    }
    return Array(Set(blockedMove == nil ? lines : lines.map(Self.withoutEstimate))).sorted()
  }

  /// The host that cannot move values, and why; nil if there is none. The others do not know, and still estimate the time left.
  var blockedMove: String? {
    for entry in entries {
      if let text = entry.status?.progress, text.contains("; group ") { return "\(entry.name): \(text)" }
    }
    return nil
  }

  private static func withoutEstimate(_ line: String) -> String {
    guard line.hasSuffix(" left"), let comma = line.lastIndex(of: ",") else { return line }
    return String(line[..<comma])
  }

  /// How repair gets on, a line for each node that has something to do.
  var repairs: [String] {
    entries.compactMap { entry in entry.status?.repair.map { "\(entry.name): \($0)" } }
  }

  private var downNodes: [String] {
    entries.compactMap { entry in
      guard case .down(let reason, let isRefusal) = entry.answer else { return nil }
      return isRefusal && !reason.contains(entry.name) ? "\(entry.name): \(reason)" : reason
    }
  }

  private var unhealthyNodes: [String] {
    entries.compactMap { entry in
      guard let status = entry.status, !status.isHealthy else { return nil }
      return "\(entry.name) is not healthy: \(status.health)"
    }
  }

  private func attention(isOnlyNoted: Bool) -> [String] {
    entries.compactMap { entry in
      guard let status = entry.status, status.isOnlyNoted == isOnlyNoted else { return nil }
      return status.attention.map { "\(entry.name): \($0)" }
    }
  }

  var fingerprintDifferences: [String] {
    differences("peer list", fingerprint, "this configuration") { $0.fingerprint }
  }

  var versionDifferences: [String] { differences("version") { $0.version } }

  /// Most likely a host was left out when `[Access]` was copied: it serves every client, or refuses the clients that have a token.
  var accessDifferences: [String] { differences("access setting") { $0.access?.description } }

  var wrongNames: [String] {
    let misnamed: [String] = entries.compactMap { entry in
      guard let status = entry.status, let name = entry.endpoint.name, status.node != name else { return nil }
      return "the node at \(entry.endpoint.address) calls itself \(status.node), and [Peers] calls it \(name)"
    }
    let byName = Dictionary(grouping: entries.filter { $0.status != nil }) { $0.status?.node ?? "" }
    let doubled = byName.filter { $0.value.count > 1 }.sorted { $0.key < $1.key }.map { name, entries in
      "\(Self.listed(entries.map { "\($0.endpoint.address)" })) all call themselves \(name)"
    }
    return misnamed + doubled
  }

  /// A sentence if the nodes, and our own configuration if it counts, do not all have the same.
  private func differences(
    _ what: String, _ own: String? = nil, _ ownName: String = "", _ property: (NodeStatus) -> String?
  ) -> [String] {
    var holders: [(value: String, names: [String])] = own.map { [($0, [ownName])] } ?? []
    for entry in entries {
      guard let value = entry.status.flatMap(property) else { continue }
      if let index = holders.firstIndex(where: { $0.value == value }) {
        holders[index].names.append(entry.name)
      } else {
        holders.append((value, [entry.name]))
      }
    }
    guard holders.count > 1 else { return [] }
    let parts = holders.map { "\($0.value) on \(Self.listed($0.names))" }
    return ["the \(what)s differ: \(parts.joined(separator: "; "))"]
  }

  /// `node1, node2 and node3`.
  static func listed(_ names: [String]) -> String {
    guard names.count > 1 else { return names.joined() }
    return names.dropLast().joined(separator: ", ") + " and " + names[names.count - 1]
  }
}

extension AccessRule {
  fileprivate var description: String {
    switch self {
    case .open: "no token needed"
    case .tokens: "tokens needed"
    case .anonymous: "Anonymous= and no tokens"
    }
  }
}
