import KVCore
import KVReplica
import KVStore

/// Builds the one-line status that `systemctl status` shows.
struct StatusLine: Sendable {
  let current: CurrentCluster
  let status: OwnStatus

  /// Returns the current status line.
  func text(_ verdict: Health.Verdict) -> String {
    let impairment = verdict.reason.map { "Impaired: \($0). " } ?? ""
    let now = status.currentStatus(current.value)
    let notice = now.attention.map { ". Attention: \($0)" } ?? ""
    let progress = status.notices.progress().flatMap { $0.isWaiting ? nil : ". Layout: \($0.text)" } ?? ""
    return "\(impairment)Serving \(membershipSummary): \(Self.statusSummary(now))\(progress)\(notice)"
  }

  private var membershipSummary: String {
    let configuration = current.value.configuration
    let count = configuration.peers.count
    if configuration.servesThisHostOnly { return "this host alone, as single node" }
    if count == 0 { return "as single node" }
    return "as \(configuration.nodeName) of \(Counted(count, "node"))"
  }

  static func statusSummary(_ status: NodeStatus) -> String {
    let values = status.isCountingValues ? "counting values" : "\(Counted(status.values, "value"))"
    let disks = status.disks.isEmpty ? "" : " on \(Counted(status.disks.count(where: \.state.serves), "disk"))"
    let free = Quantity.bytes(status.freeBytes)
    return "\(values)\(disks), \(Counted(status.connections, "connection")), \(free) free"
  }
}
