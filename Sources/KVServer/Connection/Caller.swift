import KVCluster
import KVCore
import KVReplica
import KVS3

/// The identity of a request's sender, as far as the request shows it. The enum is boxed to keep it small, because
/// every waiting request holds one.
indirect enum Caller: Sendable {
  /// An anonymous client.
  case anonymous
  /// The holder of an access key or, with a session, of a temporary key whose parent that is.
  case holder(of: Token, Session? = nil)
  /// A client whose credential is not accepted, with the reason.
  case unknown(reason: String)

  /// The caller's access key, or the parent of its temporary key.
  var token: Token? { if case .holder(let token, _) = self { token } else { nil } }

  var session: Session? { if case .holder(_, let session) = self { session } else { nil } }

  /// The name of `token`, for log lines. Nil if the caller has no access key.
  var name: String? { token?.name }

  func author(at address: IPAddress?, _ cluster: Cluster) -> AdministrativeChange.Author {
    AdministrativeChange.Author(
      tokenName: name, sessionName: session?.name, address: address?.description, host: cluster.topology.hostName)
  }
}
