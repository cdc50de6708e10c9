import KVCluster
import KVCore
import KVReplica

/// Decides which requests a host without a lease may still allow. Its copy of the access keys and rules may be missing
/// a revocation.
///
/// The host continues to allow requests that need only hosts that it has heard from. Any other request would fail
/// anyway, unless the other hosts came back in the middle of it.
struct StaleAccessPolicy {
  let caller: Caller
  let isOwnHost: Bool
  let cluster: Cluster
  let settings: SettingsExchange

  private var configuredAccess: Access { cluster.configuration.access }
  private var usesStoredAccessKey: Bool { caller.name.map { configuredAccess.tokens.token(named: $0) == nil } ?? false }

  /// Returns whether a request with these needs may proceed. A request without needs names its keys later, so it may
  /// concern any key.
  func allows(_ needs: [RequiredPermission]) -> Bool {
    guard needs.isEmpty else { return needs.allSatisfy(allows) }
    return caller.name == nil
      ? !configuredAccess.checksPermissions || cluster.access.publicGrants == .none : !usesStoredAccessKey
  }

  private func allows(_ need: RequiredPermission) -> Bool {
    let anonymous = configuredAccess.anonymousGrants(isOwnHost: isOwnHost)
    if !usesStoredAccessKey, AccessControl.refusal(of: need, "", caller, anonymous, configuredAccess) == nil {
      return true
    }
    guard ![.list, .manage].contains(need.permission), let key = try? Key(need.keyOrPrefix) else {
      return need.permission == .status
    }
    let readsAnyCopy = need.permission == .read && cluster.configuration.cluster.reads == .any
    return settings.isConfirmedByOwners(for: key.slot, byOne: readsAnyCopy, cluster.topology)
  }
}
