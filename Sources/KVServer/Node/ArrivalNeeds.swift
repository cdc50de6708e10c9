import KVCore
import KVReplica

/// What a node must have before it serves a request.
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

  /// Whether the host that was asked answers by its own copy of the keys or rules.
  func isAnsweredBySettings(_ cluster: Cluster) -> Bool {
    switch self {
    case .s3, .request(.settings), .request(.versions): true
    case .request(let request): cluster.access.usesClusterTokens && request.relayed == nil && isAboutValues
    case .refused, .gone, .paused: false
    }
  }

  /// Whether it must not be served by outdated keys and rules. A cluster that uses none asks once after a start at most.
  func dependsOnSettings(_ exchange: SettingsExchange, _ cluster: Cluster) -> Bool {
    // A new or emptied host has no rules yet, and must not write without those that keep versions.
    let isFetching = exchange.isStarting && exchange.hasNews
    guard cluster.usesSettings || cluster.access.isGuarded && exchange.isStarting || isFetching else { return false }
    switch self {
    case .s3, .request(.settings): return true
    case .request(let request) where request.relayed == nil: return request.need != nil
    // A value must not get its time from this host's clock before that has been compared with the others.
    case .request(.value(let request)):
      return !request.operation.isRead && (exchange.isStarting && cluster.hasExpiry || isFetching)
    case .request, .refused, .gone, .paused: return false
    }
  }
}
