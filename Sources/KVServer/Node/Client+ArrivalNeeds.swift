import KVCore
import KVReplica

/// The prerequisites that a node must meet before it serves a request.
extension Client.Arrival {
  var isAboutValues: Bool {
    switch self {
    case .s3, .request(.value), .request(.upload), .request(.list), .request(.versions), .request(.node(.leftovers, _)),
      .request(.node(.slots, _)):
      true
    case .request(.settings(let request)): !request.isListing
    case .request, .refused, .gone, .paused: false
    }
  }

  /// Returns whether the receiving host serves the request using its own copy of the access keys or rules.
  func isServedFromLocalSettings(_ cluster: Cluster) -> Bool {
    switch self {
    case .s3, .request(.settings), .request(.versions): true
    case .request(let request): cluster.access.usesClusterTokens && request.relayMark == nil && isAboutValues
    case .refused, .gone, .paused: false
    }
  }

  /// Returns whether the request must not be served with stale access keys and rules. A cluster that uses neither
  /// confirms them at most once after a start.
  func dependsOnSettings(_ exchange: SettingsExchange, _ cluster: Cluster) -> Bool {
    // A new or emptied host has no rules yet, and must not write until it has the rules that keep versions.
    let isFetching = exchange.isStarting && exchange.hasUnfetchedSettings
    guard cluster.usesSettings || cluster.access.checksPermissions && exchange.isStarting || isFetching else {
      return false
    }
    switch self {
    case .s3, .request(.settings): return true
    case .request(let request) where request.relayMark == nil: return request.requiredPermission != nil
    // A value must not be timestamped with this host's clock until that clock has been compared with the other hosts'
    // clocks.
    case .request(.value(let request)):
      return !request.operation.isRead && (exchange.isStarting && cluster.hasExpiry || isFetching)
    case .request, .refused, .gone, .paused: return false
    }
  }
}
