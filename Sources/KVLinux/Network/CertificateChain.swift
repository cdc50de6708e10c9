import CCrypto
import Glibc
import KVCore

/// The contents of a PEM file: a leaf certificate, the certificates that follow it, and optionally a private key
/// (X.509, RFC 5280; libcrypto).
///
/// All threads may use a chain: it is immutable, and OpenSSL counts references and locks its own caches.
package final class CertificateChain: @unchecked Sendable {
  /// The purpose for which a certificate is presented.
  package enum Role: String, Sendable, CaseIterable {
    case server = "ssl_server"
    case client = "ssl_client"
  }

  /// The start and the end of the leaf certificate's validity, in seconds since 1970.
  package let startSeconds: Int
  package let endSeconds: Int
  /// The leaf certificate's subject alternative names, in lower case.
  package let hosts: [PeerAddress.Host]
  private let subject: String
  private let leafCertificate: OpaquePointer
  private let otherCertificates: OpaquePointer
  private let key: OpaquePointer?

  /// Parses PEM text. `subject` identifies the text in error messages.
  package init(_ contents: [UInt8], named subject: String) throws(TLSError) {
    defer { ERR_clear_error() }
    let all = PEM.read(contents) { memory in Array(sequence(state: memory) { PEM_read_bio_X509($0, nil, nil, nil) }) }
    guard let all, let first = all.first, let others = ccrypto_no_certificates() else {
      throw TLSError(subject: subject, reason: TLSError.flaw(ofPEM: contents) ?? "expected a certificate in PEM")
    }
    for other in all.dropFirst() { _ = ccrypto_add_certificate(others, other) }
    (self.subject, self.leafCertificate, self.otherCertificates) = (subject, first, others)
    key = PEM.key(in: contents)
    (startSeconds, endSeconds) = (Self.seconds(X509_get0_notBefore(first)) ?? 0, Self.expirySeconds(of: first) ?? 0)
    hosts = Self.hosts(of: first)
  }

  package convenience init(file path: String) throws(TLSError) {
    try self.init(try PEM.contents(of: path), named: path)
  }

  deinit {
    X509_free(leafCertificate)
    ccrypto_free_certificates(otherCertificates)
    EVP_PKEY_free(key)
  }

  /// Reads all chains from a file in which each chain is followed by its private key.
  package static func all(inFile path: String) throws(TLSError) -> [CertificateChain] {
    var (chains, part) = ([CertificateChain](), [UInt8]())
    let contents = try PEM.contents(of: path)
    if let flaw = TextFile.encodingProblem(of: contents) { throw TLSError(subject: path, reason: flaw) }
    for line in TextFile.lines(of: contents).map(TextFile.trimmed) where !line.isEmpty && line.first != 0x23 {
      part += line + [UInt8(ascii: "\n")]
      guard line.starts(with: "-----END ".utf8), line.reversed().starts(with: "KEY-----".utf8.reversed()) else {
        continue
      }
      let chain = try CertificateChain(exchange(&part, with: []), named: path)
      try chain.checkKey()
      chains.append(chain)
    }
    guard part.isEmpty else { throw TLSError(subject: path, reason: "expected each certificate's key after its chain") }
    return chains
  }

  /// Fails unless the chain includes the leaf certificate's private key and TLS can use both.
  package func checkKey() throws(TLSError) {
    defer { ERR_clear_error() }
    guard let key else { throw TLSError(subject: subject, reason: "expected a key in PEM, without a pass phrase") }
    guard X509_check_private_key(leafCertificate, key) == 1 else {
      throw TLSError(subject: subject, reason: "the key does not belong to the first certificate")
    }
    guard let trial = SSL_CTX_new(TLS_server_method()) else { throw .last("SSL_CTX_new") }
    defer { SSL_CTX_free(trial) }
    guard SSL_CTX_use_cert_and_key(trial, leafCertificate, key, otherCertificates, 1) == 1 else { throw .last(subject) }
  }

  /// The certificates in PEM, without the key or any other text.
  var certificatesText: [UInt8] {
    get throws(TLSError) {
      var text: [UInt8] = []
      for certificate in [leafCertificate] + Self.list(otherCertificates) {
        text += try PEM.written { PEM_write_bio_X509($0, certificate) }
      }
      return text
    }
  }

  /// The certificates and then the key in PEM, without any other text.
  package var text: [UInt8] {
    get throws(TLSError) {
      let text = try certificatesText
      guard let key else { return text }
      return text + (try PEM.written { PEM_write_bio_PKCS8PrivateKey($0, key, nil, nil, 0, nil, nil) })
    }
  }

  var hasKey: Bool { key != nil }

  package func isValidForHost(_ host: PeerAddress.Host) -> Bool { host.isNamed(in: leafCertificate) }

  /// Verifies the chain against `authorities` for the given role, ignoring validity periods. Returns the earliest
  /// expiry among the issuing certificates, in seconds since 1970.
  @discardableResult
  package func verify(by authorities: CertificateChain, as role: Role = .server) throws(TLSError) -> Int {
    defer { ERR_clear_error() }
    let (store, verification) = (X509_STORE_new(), X509_STORE_CTX_new())
    defer {
      X509_STORE_CTX_free(verification)
      X509_STORE_free(store)
    }
    guard store != nil, verification != nil,
      ([authorities.leafCertificate] + Self.list(authorities.otherCertificates)).allSatisfy({
        X509_STORE_add_cert(store, $0) == 1
      }),
      X509_STORE_CTX_init(verification, store, leafCertificate, otherCertificates) == 1,
      X509_STORE_CTX_set_default(verification, role.rawValue) == 1
    else { throw .last(subject) }
    X509_STORE_CTX_set_flags(verification, UInt(X509_V_FLAG_NO_CHECK_TIME))
    guard X509_verify_cert(verification) == 1 else {
      let reason = X509_verify_cert_error_string(Int(X509_STORE_CTX_get_error(verification)))
      throw TLSError(subject: subject, reason: reason.map { String(cString: $0) } ?? "no reason")
    }
    return Self.list(X509_STORE_CTX_get0_chain(verification)).dropFirst().compactMap(Self.expirySeconds).min()
      ?? endSeconds
  }

  /// Makes a TLS handshake present this chain instead of its context's certificate. Returns false on failure.
  func present(in session: OpaquePointer) -> Bool {
    // Without this, a certificate with a different key type would remain installed and could be selected.
    SSL_certs_clear(session)
    return SSL_use_cert_and_key(session, leafCertificate, key, otherCertificates, 1) == 1
  }

  static func expirySeconds(of certificate: OpaquePointer) -> Int? { seconds(X509_get0_notAfter(certificate)) }

  private static func seconds(_ moment: UnsafePointer<ASN1_TIME>?) -> Int? {
    var time = tm()
    return ASN1_TIME_to_tm(moment, &time) == 1 ? timegm(&time) : nil
  }

  private static func list(_ certificates: OpaquePointer?) -> [OpaquePointer] {
    (0..<max(ccrypto_certificate_count(certificates), 0)).compactMap { ccrypto_certificate(certificates, $0) }
  }

  private static func hosts(of certificate: OpaquePointer) -> [PeerAddress.Host] {
    var (hosts, buffer, isAddress) = ([PeerAddress.Host](), [UInt8](repeating: 0, count: 255), CInt(0))
    for index in 0..<CInt(1024) {
      let count = Int(ccrypto_alternative_name(certificate, index, &buffer, 255, &isAddress))
      guard count >= 0 else { break }
      let bytes = buffer.prefix(count)
      if isAddress == 1, count == 4 { hosts.append(.address(.v4(bytes.reduce(0) { $0 << 8 | UInt32($1) }))) }
      if isAddress == 1, count == 16 { hosts.append(.address(.v6(bytes.reduce(0) { $0 << 8 | UInt128($1) }))) }
      // Only plain names are kept, because they are written to files, terminals and other certificates.
      let name = String(decoding: bytes, as: UTF8.self).lowercased()
      let isPlain = name.allSatisfy { $0.isASCII && ($0.isLetter || $0.isNumber || "*.-_".contains($0)) }
      if isAddress == 0, count > 0, isPlain { hosts.append(.name(name)) }
    }
    return hosts
  }
}

/// Reads and writes PEM, the text form of certificates and keys (RFC 7468).
enum PEM {
  static func contents(of path: String) throws(TLSError) -> [UInt8] {
    do throws(SystemError) { return try File(path: path).contents(bytesMax: 4 << 20) } catch {
      throw TLSError(subject: path, reason: error.reason)
    }
  }

  static func read<Result>(_ bytes: [UInt8], _ read: (OpaquePointer) -> Result?) -> Result? {
    bytes.withUnsafeBytes { buffer in
      guard let memory = BIO_new_mem_buf(buffer.baseAddress, CInt(buffer.count)) else { return nil }
      defer { BIO_free(memory) }
      return read(memory)
    }
  }

  /// Returns the private key in the text, or nil if there is none or it is encrypted. It never prompts for a pass
  /// phrase.
  static func key(in bytes: [UInt8]) -> OpaquePointer? {
    read(bytes) { PEM_read_bio_PrivateKey($0, nil, { _, _, _, _ in -1 }, nil) }
  }

  static func written(_ write: (OpaquePointer) -> CInt) throws(TLSError) -> [UInt8] {
    guard let memory = BIO_new(BIO_s_mem()) else { throw .last("memory") }
    defer { BIO_free(memory) }
    guard write(memory) == 1 else { throw .last("PEM") }
    var bytes = [UInt8](repeating: 0, count: BIO_ctrl_pending(memory))
    guard BIO_read(memory, &bytes, CInt(bytes.count)) == bytes.count else { throw .last("PEM") }
    return bytes
  }
}
