import KVCore
import KVHTTP
import KVLinux
import KVReplica

/// Issues and verifies read passes.
extension AccessControl {
  /// Identifies the holder of a pass. The caller may only read the pass's value, and only while the issuing access key
  /// may.
  func caller(_ pass: ReadPass, _ cluster: Cluster) -> Caller {
    guard let token = cluster.access.tokens.token(named: pass.accessKeyName) else {
      return .unknown(reason: ReadPass.invalidSignatureMessage)
    }
    let flaw = pass.rejectionReason(at: .now) { code, text in
      passKeys(of: token, cluster).contains { areEqualInConstantTime(HMACSHA256.code(text, key: $0), code) }
    }
    if let flaw { return .unknown(reason: flaw) }
    let grants =
      token.grants.permit(RequiredPermission(.read, keyOrPrefix: pass.key))
      ? Grants([Grant([.read], prefix: pass.key)]) : .none
    return Self.holder(of: Token(name: token.name, digest: token.digest, grants: grants, until: token.until))
  }

  /// Issues a pass to the value for a client that may read it. An anonymous client needs no pass and receives none.
  func issueReadPass(to key: Key, for caller: Caller, seconds: Int = ReadPass.lifetimeSeconds, _ cluster: Cluster)
    -> Response
  {
    var object = JSONObject()
    if let token = caller.token {
      let pass = ReadPass(to: key, for: token.name, now: .now, seconds: seconds) {
        HMACSHA256.code($0, key: passKeys(of: token, cluster)[0])
      }
      object.add(ReadPass.parameter, pass.text)
      object.add("until", pass.until.timestamp)
    }
    return .json(object.bytes)
  }

  /// Returns the HMAC keys for an access key's passes; the first one signs. They are derived from the access key's
  /// hash, which all hosts have and which is removed together with the access key.
  private func passKeys(of token: Token, _ cluster: Cluster) -> [[UInt8]] {
    let configured = cluster.configuration.access
    let isHashPublic = configured.isTokensFilePublic && configured.tokens.token(named: token.name) != nil
    let secrets = cluster.configuration.cluster.secret?.keys ?? [isHashPublic ? ownKey : []]
    return secrets.map { token.digest + $0 }
  }
}
