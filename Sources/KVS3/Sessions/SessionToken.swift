import KVCore
import KVHTTP

/// The text that accompanies each request of a temporary access key, and contains its whole `Session`.
///
/// The token is authenticated with the parent's secret, and the session's secret is derived from both. Every host that
/// has the parent can therefore verify the token, and none stores it. docs/internals/formats.md specifies the format.
package struct SessionToken: Sendable {
  /// The maximum length of the text. It fits the longest policy, and stays below the 8 KiB that proxies allow for one
  /// header.
  package static let bytesMax = 6144
  /// The header, form field and, ignoring case, query parameter that carries the token.
  package static let field = "x-amz-security-token"
  private static let prefix = "kvnode.session."
  private static let format: UInt8 = 1
  private static let (codeByteCount, secretByteCount, nameBytesMax) = (32, 16, 128)

  /// The session that the token claims, without its policy, which is parsed only once the token is verified.
  private let claim: Session
  private let policyText: [UInt8]?
  /// The authenticated bytes.
  private let payload: [UInt8]
  private let authenticationCode: [UInt8]

  /// Creates and authenticates the token of a session.
  package init(_ session: Session, parentSecret: String, _ hashes: S3Hashes) {
    var writer = ByteWriter()
    writer.write(Self.format)
    writer.write(session.parent)
    writer.write(session.parentRevision)
    writer.write(session.accessKeyID)
    writer.write(session.name)
    writer.write(Int64(session.expiration.secondsSince1970))
    writer.write(session.policy) { $0.write($1.text) }
    (claim, policyText, payload) = (session, session.policy?.text, writer.bytes)
    authenticationCode = Self.code("token", of: payload, parentSecret, hashes)
  }

  /// Parses a token without verifying it. Returns nil if the text is the token of another store.
  package init?(parsing text: String) throws(S3Error) {
    guard text.utf8.starts(with: Self.prefix.utf8) else { return nil }
    guard text.utf8.count <= Self.bytesMax,
      let bytes = Base64.decode(String(decoding: text.utf8.dropFirst(Self.prefix.utf8.count), as: UTF8.self))
    else { throw Self.malformed }
    (payload, authenticationCode) = (bytes.dropLast(Self.codeByteCount), bytes.suffix(Self.codeByteCount))
    do throws(ByteReader.Malformed) { (claim, policyText) = try Self.read(payload) } catch { throw Self.malformed }
  }

  /// The name of the parent, unverified until `session` succeeds.
  package var parent: String { claim.parent }

  package var text: String { Self.prefix + Base64.encode(payload + authenticationCode) }

  /// Returns the secret of the temporary key. It begins like other secrets, so that logs mask it.
  package func secret(parentSecret: String, _ hashes: S3Hashes) -> String {
    Token.text(Array(Self.code("secret", of: payload, parentSecret, hashes).prefix(Self.secretByteCount)))
  }

  /// Returns the session, or nil if the token was not issued with `parentSecret`. The session may have expired.
  package func session(parentSecret: String, _ hashes: S3Hashes) throws(S3Error) -> Session? {
    guard areEqualInConstantTime(Self.code("token", of: payload, parentSecret, hashes), authenticationCode) else {
      return nil
    }
    var session = claim
    do throws(S3Error) { session.policy = try policyText.map(SessionPolicy.init) } catch { throw Self.malformed }
    return session
  }

  private static var malformed: S3Error {
    S3Error(.invalidToken, "the session token is damaged or incomplete; send it exactly as AssumeRole returned it")
  }

  /// Reads and validates a payload. Authentication cannot replace this, because the parent's holder can authenticate
  /// any bytes.
  private static func read(_ payload: [UInt8]) throws(ByteReader.Malformed) -> (Session, policyText: [UInt8]?) {
    var reader = ByteReader(payload)
    guard try reader.byte() == format else { throw ByteReader.Malformed("an unknown format") }
    let (parent, revision) = (try reader.text(max: nameBytesMax), try reader.integer64())
    let (id, name) = (try reader.text(max: nameBytesMax), try reader.text(max: nameBytesMax))
    let seconds = try reader.signed64()
    let policyText = try reader.optional { reader throws(ByteReader.Malformed) in
      try reader.bytes(max: SessionPolicy.bytesMax)
    }
    try reader.end()
    guard Session.isName(id), Session.isName(name), (0...HTTPDate.millisecondsMax / 1000).contains(seconds) else {
      throw ByteReader.Malformed("an invalid name or time")
    }
    let session = Session(
      accessKeyID: id, parent: parent, parentRevision: revision, name: name,
      expiration: HTTPDate(secondsSince1970: Int(seconds)), policy: nil)
    return (session, policyText)
  }

  /// Returns the HMAC of the payload for one purpose. S3's signatures never use a key that begins like this one, so no
  /// presigned URL can serve as such a code.
  private static func code(_ purpose: String, of payload: [UInt8], _ secret: String, _ hashes: S3Hashes) -> [UInt8] {
    hashes.hmac(payload, Array("kvnode session \(purpose)\n\(secret)".utf8))
  }
}

extension HTTPRequestHead {
  /// The session token in a header or in the query of a presigned URL.
  package var sessionToken: String? {
    if let text = fields[SessionToken.field] { return text }
    let parameter = (try? HTTPQuery(target.query))?.parameters.first { $0.name.lowercased() == SessionToken.field }
    return parameter.map { String(decoding: $0.value, as: UTF8.self) }
  }
}
