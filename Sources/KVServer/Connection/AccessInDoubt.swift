import KVCluster
import KVCore
import KVReplica

/// Decides which requests a host without a lease may still allow. Its copy of the access keys and rules may be missing
/// a revocation.
///
/// The host continues to allow requests that need only hosts that it has heard from. Any other request would fail
/// anyway, unless the other hosts came back in the middle of it.
struct AccessInDoubt {
  let caller: Caller
  let isOwnHost: Bool
  let cluster: Cluster
  let settings: SettingsExchange

  private var configured: Access { cluster.configuration.access }
  private var isKeyOfCluster: Bool { caller.name.map { configured.tokens.token(named: $0) == nil } ?? false }

  /// Returns whether a request with these needs may proceed. A request without needs names its keys later, so it may
  /// concern any key.
  func allows(_ needs: [RequiredPermission]) -> Bool {
    guard needs.isEmpty else { return needs.allSatisfy(allows) }
    return caller.name == nil ? !configured.checksPermissions || cluster.access.publicGrants == .none : !isKeyOfCluster
  }

  private func allows(_ need: RequiredPermission) -> Bool {
    let anonymous = configured.anonymousGrants(isOwnHost: isOwnHost)
    if !isKeyOfCluster, AccessControl.refusal(of: need, "", caller, anonymous, configured) == nil { return true }
    guard ![.list, .manage].contains(need.permission), let key = try? Key(need.keys) else {
      return need.permission == .status
    }
    let readsAnyCopy = need.permission == .read && cluster.configuration.cluster.reads == .any
    return settings.isVouched(for: key.slot, byOne: readsAnyCopy, cluster.topology)
  }
}
