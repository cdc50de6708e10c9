import KVCluster
import KVCore
import KVReplica

/// What a host without a lease may still allow by its copy of the keys and rules, which may lack a revocation.
///
/// It goes on with what needs no host that it has not heard from. Anything else would fail, unless the others come back in the middle of
/// the request.
struct AccessInDoubt {
  let caller: Caller
  let isOwnHost: Bool
  let cluster: Cluster
  let settings: SettingsExchange

  private var configured: Access { cluster.configuration.access }
  private var isKeyOfCluster: Bool { caller.name.map { configured.tokens.token(named: $0) == nil } ?? false }

  /// A request without needs names its keys later, and may be about any.
  func allows(_ needs: [Need]) -> Bool {
    guard needs.isEmpty else { return needs.allSatisfy(allows) }
    return caller.name == nil ? !configured.isGuarded || cluster.access.publicGrants == .none : !isKeyOfCluster
  }

  private func allows(_ need: Need) -> Bool {
    let anonymous = configured.anonymousGrants(isOwnHost: isOwnHost)
    if !isKeyOfCluster, AccessControl.refusal(of: need, "", caller, anonymous, configured) == nil { return true }
    guard ![.list, .manage].contains(need.permission), let key = try? Key(need.keys) else {
      return need.permission == .status
    }
    let readsAnyCopy = need.permission == .read && cluster.configuration.cluster.reads == .any
    return settings.isVouched(for: key.slot, byOne: readsAnyCopy, cluster.topology)
  }
}
