import KVCluster
import KVCore
import KVReplica

/// The identity of a request's sender, as far as the request shows it. The enum is boxed to keep it small, because
/// every waiting request holds one.
indirect enum Caller: Sendable {
  /// An anonymous client.
  case anonymous
  case holder(of: Token)
  /// A client whose credential is not accepted, with the reason.
  case unknown(reason: String)

  /// The name of the caller's access key, for log lines. Nil if the caller has none.
  var name: String? { if case .holder(let token) = self { token.name } else { nil } }

  func author(at address: IPAddress?, _ cluster: Cluster) -> AdministrativeChange.Author {
    AdministrativeChange.Author(tokenName: name, address: address?.description, host: cluster.topology.hostName)
  }
}
