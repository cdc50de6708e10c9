import KVCore
import KVHTTP
import KVLinux
import KVReplica
import KVS3
import Logging

/// Serves the calls of the Security Token Service: issues temporary access keys, and reports a caller's identity.
struct TokenService {
  let access: AccessControl
  let logger: Logger

  nonisolated(nonsending) func answer(to exchange: S3Exchange, of client: inout Client) async throws(ExchangeError)
    -> Response
  {
    let (head, cluster) = (exchange.arrival.signedHead, exchange.cluster)
    try access.checkConnection("STS", of: client, cluster)
    let body =
      client.body.reader.isComplete
      ? [] : try await client.body.receiveText(about: "STS", bytesMax: STSRequest.bodyBytesMax)
    let parameters = try mappingFailures { () throws(S3Error) in try STSRequest.parameters(head, body: body) }
    let caller: Caller
    do throws(S3Error) { caller = try Self.authenticate(head, body, cluster) } catch {
      await access.delayResponse(to: client, after: error)
      throw ExchangeError(error)
    }
    try await access.check([], "STS", from: caller, at: client, cluster)
    guard let token = caller.token, let secret = token.signingSecret else {
      preconditionFailure("only a valid key for S3 passes both checks")
    }
    let documents = STSDocuments(requestID: exchange.arrival.id)
    switch try mappingFailures({ () throws(S3Error) in try STSRequest(parameters) }) {
    case .getCallerIdentity: return .xml(documents.callerIdentity(name: token.name, caller.session))
    case .assumeRole(let terms):
      guard caller.session == nil else {
        throw ExchangeError(S3Error(.accessDenied, "a temporary key cannot create further keys; use its parent"))
      }
      let session = Self.session(terms, of: token, cluster)
      log(session, client: client.address)
      let issued = SessionToken(session, parentSecret: secret, S3Gateway.hashes)
      let document = documents.assumedRole(
        session, secret: issued.secret(parentSecret: secret, S3Gateway.hashes), token: issued)
      return .xml(document, ["Cache-Control": "no-store"])
    }
  }

  private static func authenticate(_ head: HTTPRequestHead, _ body: [UInt8], _ cluster: Cluster) throws(S3Error)
    -> Caller
  {
    // Such a cluster accepts any signature, so a temporary key would only appear to be limited.
    guard cluster.access.hasTokens else {
      throw S3Error(.accessDenied, "this cluster has no access keys, so it has no temporary ones; set up access keys")
    }
    guard let signature = try S3Authorization(head, for: .tokenService(bodySHA256: SHA256.digest(body))) else {
      throw S3Error(.accessDenied, "sign the call with an S3 access key, by signature version 4 for the service sts")
    }
    let signer = try S3Signer(signature.accessKey, sessionToken: head.sessionToken, cluster)
    _ = try signature.verify(secret: signer.secret, head, now: .now, S3Gateway.hashes)
    return signer.caller
  }

  private static func session(_ terms: STSRequest.Terms, of parent: Token, _ cluster: Cluster) -> Session {
    let id = Session.accessKeyID(.random(count: 8))
    let end = HTTPDate(secondsSince1970: HTTPDate.now.secondsSince1970 + terms.seconds)
    return Session(
      accessKeyID: id, parent: parent.name, parentRevision: cluster.creationRevision(of: parent) ?? 0,
      name: terms.sessionName ?? id, expiration: min(end, parent.until?.end ?? end), policy: terms.policy)
  }

  private func log(_ session: Session, client: String) {
    // The caller is not told about ignored statements, because the response has no place for a warning.
    let notes = (session.policy?.ignoredStatements ?? []).prefix(3).map { "; \($0)" }.joined()
    logger.info(
      "issued the temporary key \(session.accessKeyID) until \(session.expiration.timestamp)\(Token.masked(notes))",
      metadata: ["token": "\(session.parent)", "session": "\(Token.masked(session.name))", "client": "\(client)"])
  }
}
