import KVCore
import KVHTTP
import KVLinux
import KVReplica
import KVS3

/// The permanent or temporary access key that a signature names.
struct S3Signer {
  /// The sessions of verified tokens. Parsing a session's policy costs more than the rest of a small request.
  private static let sessions = DerivationCache<Session>(countMax: 256, textBytesMax: SessionToken.bytesMax)

  /// The secret with which the signature must have been made.
  let secret: String
  /// The permanent key, which is the parent if there is a session.
  private let token: Token
  private let session: Session?

  /// The caller, provided that the signature has been verified.
  var caller: Caller { AccessControl.holder(of: token, session) }

  /// Finds the access key. A permanent key ignores `sessionToken`, which some clients send regardless.
  init(_ accessKey: String, sessionToken: @autoclosure () -> String?, _ cluster: Cluster) throws(S3Error) {
    if let token = cluster.access.tokens.token(named: accessKey), let secret = token.signingSecret {
      (self.token, self.secret, session) = (token, secret, nil)
      return
    }
    guard let text = sessionToken(), let presented = try SessionToken(parsing: text) else {
      let hint = "The access key is not known here. A temporary key must be sent with its session token."
      throw Self.unknown(accessKey, accessKey.hasPrefix(Session.accessKeyIDPrefix) ? hint : nil, cluster)
    }
    // One message covers all cases, so that it does not reveal which access keys exist.
    func refusal() -> S3Error {
      Self.unknown(accessKey, "The session token is of another access key, or its parent is revoked.", cluster)
    }
    guard let parent = cluster.access.tokens.token(named: presented.parent), let parentSecret = parent.signingSecret
    else { throw refusal() }
    let session = try Self.sessions.value(secret: parentSecret, text: text) { () throws(S3Error) in
      guard let session = try presented.session(parentSecret: parentSecret, S3Gateway.hashes) else { throw refusal() }
      return session
    }
    guard session.accessKeyID == accessKey,
      cluster.creationRevision(of: parent).map({ $0 == session.parentRevision }) != false
    else { throw refusal() }
    guard HTTPDate.now < session.expiration else {
      throw S3Error(
        .expiredToken, "the temporary key expired at \(session.expiration.timestamp); call AssumeRole again")
    }
    (token, self.session) = (parent, session)
    secret = presented.secret(parentSecret: parentSecret, S3Gateway.hashes)
  }

  private static func unknown(_ accessKey: String, _ message: String?, _ cluster: Cluster) -> S3Error {
    cluster.failureIfNotJoined("S3").map { S3Error($0) }
      ?? S3Error(.invalidAccessKeyID, message, details: [.accessKey: accessKey])
  }
}

extension Cluster {
  /// Returns the revision of the settings that created the access key. Nil for a key in the tokens file, or one that
  /// is older than the history.
  func creationRevision(of token: Token) -> UInt64? { settings.history.origin(of: token)?.revision }
}
