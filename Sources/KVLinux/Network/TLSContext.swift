import CCrypto
import Glibc
import KVCore

/// The TLS configuration that connections share: a certificate, its key, and the accepted versions and authorities
/// (SSL_CTX_new(3)).
///
/// All threads may use a context: it is not modified after initialization, and OpenSSL counts references and locks its
/// shared state, including the certificate stores.
package final class TLSContext: @unchecked Sendable {
  /// The size of the read buffer, which lets one system call read several records: four full TLS 1.3 records, plus
  /// padding for alignment. A larger buffer would be slower, because OpenSSL moves the remaining bytes forward after
  /// each record.
  private static let readBytes = 4 * (TLSRecordBatch.recordBytes + 22) + 8
  /// The supported protocols in ALPN wire format (RFC 7301), each prefixed with its length.
  private static let httpProtocolList: StaticString = "\u{08}http/1.1\u{08}http/1.0"
  /// A private ALPN name for HTTP. Clients that have a certificate offer it and are then asked for the certificate.
  /// Other clients are not asked, because a browser would prompt its user.
  private static let certificateProtocol: StaticString = "\u{06}kvnode"
  /// The protocols that such a client offers, in order of preference.
  private static let certificateClientProtocolList: StaticString = "\u{06}kvnode\u{08}http/1.1"

  /// The cipher suites for TLS 1.2: only those with forward secrecy and authenticated encryption (RFC 9325 section
  /// 4.2). All TLS 1.3 suites have both.
  private static let ciphers = "ECDHE+AESGCM:ECDHE+CHACHA20"

  /// The OpenSSL BIO method through which sessions access their sockets. It is created once and never modified.
  private nonisolated(unsafe) static let usualSocketMethod = ccrypto_socket_method()
  /// The BIO method for sessions that may use kernel TLS for sending. It is created once and never modified.
  private nonisolated(unsafe) static let kernelSocketMethod = ccrypto_kernel_socket_method()

  /// Returns the current time, in seconds since 1970.
  package typealias Clock = @Sendable () -> Int

  /// The host's wall clock.
  package static let wallClock: Clock = { Int(Instant.wallNanoseconds / 1_000_000_000) }

  let context: OpaquePointer
  /// Whether outgoing data is encrypted by the kernel when possible.
  let usesKernel: Bool
  private let now: Clock
  private let ticketKeys = TLSTicketKeys()
  /// The authorities whose certificates connecting clients and peers may present.
  private let authorities: [TLSAuthorities]
  /// When this host's certificate expires, in seconds since 1970. Nil in a context for outgoing connections.
  package let expiresAtSeconds: Int?
  /// Additional certificates, presented to clients that request one of their names (SNI).
  package let siteCertificates: [CertificateChain]

  /// The paths of two PEM files: a certificate with its chain, and its private key.
  package struct Certificate: Sendable {
    let file: String
    let privateKeyFile: String

    package init(file: String, privateKeyFile: String) { (self.file, self.privateKeyFile) = (file, privateKeyFile) }
  }

  /// Creates a context for incoming connections. A client certificate is optional, but if one is presented, it must
  /// come from an authority in one of the two files. Set `usesKernel` only if the process ignores SIGPIPE.
  package init(
    accepting certificate: Certificate, minimumVersion: TLSVersion, peerAuthoritiesFile: String?,
    clientAuthoritiesFile: String?, sitesFile: String? = nil, usesKernel: Bool = false, now: @escaping Clock = wallClock
  ) throws(TLSError) {
    (self.usesKernel, self.now) = (usesKernel, now)
    siteCertificates = try sitesFile.map(CertificateChain.all(inFile:)) ?? []
    let files = [(TLSTrust.peer, peerAuthoritiesFile), (.client, clientAuthoritiesFile)]
    var authorities: [TLSAuthorities] = []
    for case (let trust, let file?) in files { authorities.append(try TLSAuthorities(file, trust)) }
    context = try Self.make(TLS_server_method(), minimumVersion, usesKernel: usesKernel) { context throws(TLSError) in
      try Self.use(certificate, in: context)
      for each in authorities { try each.addAsClientAuthorities(to: context) }
      if clientAuthoritiesFile != nil { SSL_CTX_set_verify(context, SSL_VERIFY_PEER, nil) }
    }
    self.authorities = authorities
    expiresAtSeconds = SSL_CTX_get0_certificate(context).flatMap(CertificateChain.expirySeconds)
    // The reference can be unretained: only sessions invoke the callbacks, and each session retains its context.
    let this = Unmanaged.passUnretained(self).toOpaque()
    SSL_CTX_set_alpn_select_cb(context, Self.chooseProtocol, this)
    if !siteCertificates.isEmpty { SSL_CTX_set_client_hello_cb(context, Self.chooseCertificate, this) }
    ccrypto_set_ticket_keys(context, this, Self.prepareTicket)
    if !authorities.isEmpty { SSL_CTX_set_session_ticket_cb(context, Self.writeTicket, Self.acceptTicket, this) }
    // When certificates are verified, OpenSSL resumes only sessions with a matching ID context
    // (SSL_CTX_set_session_id_context(3)).
    SSL_CTX_set_session_id_context(context, "kvnode", 6)
  }

  /// Creates a context for outgoing connections.
  ///
  /// The server's certificate must come from an authority in the PEM file `authoritiesFile`. If that is nil, the
  /// system's authorities are trusted, along with those in `furtherAuthoritiesFile` if it is readable. `certificate` is
  /// an optional client certificate. With `asksForHosts`, a node presents its host certificate even if a site
  /// certificate has the same name. Set `usesKernel` only if the process ignores SIGPIPE.
  package init(
    connectingTo authoritiesFile: String?, furtherAuthoritiesFile: String? = nil, minimumVersion: TLSVersion = .tls12,
    showing certificate: Certificate? = nil, asksForHosts: Bool = false,
    usesKernel: Bool = false, now: @escaping Clock = wallClock
  ) throws(TLSError) {
    (self.usesKernel, self.now) = (usesKernel, now)
    context = try Self.make(TLS_client_method(), minimumVersion, usesKernel: usesKernel) { context throws(TLSError) in
      let isLoaded =
        authoritiesFile.map { SSL_CTX_load_verify_file(context, $0) } ?? SSL_CTX_set_default_verify_paths(context)
      guard isLoaded == 1 else { throw authoritiesFile.map { .last(reading: $0) } ?? .last("the system's authorities") }
      if authoritiesFile == nil, let furtherAuthoritiesFile {
        SSL_CTX_load_verify_file(context, furtherAuthoritiesFile)
        ERR_clear_error()
      }
      SSL_CTX_set_verify(context, SSL_VERIFY_PEER, nil)
      if let certificate { try Self.use(certificate, in: context) }
    }
    (authorities, expiresAtSeconds, siteCertificates) = ([], nil, [])
    if certificate != nil || asksForHosts {
      let protocols = Self.certificateClientProtocolList
      SSL_CTX_set_alpn_protos(context, protocols.utf8Start, CUnsignedInt(protocols.utf8CodeUnitCount))
    }
  }

  deinit { SSL_CTX_free(context) }

  /// Returns whether this context's certificate is valid for the name or address.
  package func isValidForHost(_ host: PeerAddress.Host) -> Bool {
    SSL_CTX_get0_certificate(context).map(host.isNamed(in:)) ?? false
  }

  /// The BIO method through which this context's sessions access their sockets.
  var socketMethod: OpaquePointer? { usesKernel ? Self.kernelSocketMethod : Self.usualSocketMethod }

  /// Returns the roles that the connecting side's certificate grants.
  func trust(in session: OpaquePointer) -> TLSTrust {
    guard SSL_get_verify_result(session) == X509_V_OK, let certificate = SSL_get0_peer_certificate(session),
      let current = SSL_get_session(session)
    else { return [] }
    // A resumed session has the certificate but not its intermediates, so the roles are read from the ticket.
    if let known = TLSTrust(in: current) { return known }
    guard SSL_session_reused(session) == 0 else { return [] }
    let chain = SSL_get_peer_cert_chain(session)
    return authorities.filter { $0.verifiesChain(for: certificate, chain) }.reduce(into: []) { $0.formUnion($1.trust) }
  }

  // The callback types are spelled out. With OpenSSL's own type names, modules that import this class would also import
  // OpenSSL's headers.
  private static let prepareTicket:
    @convention(c) (
      OpaquePointer?, UnsafeMutablePointer<UInt8>?, UnsafeMutablePointer<UInt8>?, OpaquePointer?, OpaquePointer?, CInt
    ) -> CInt = { session, name, vector, cipher, code, encrypts in
      guard let owner = ccrypto_owner(session), let name, let vector, let cipher, let code else { return -1 }
      let this = Unmanaged<TLSContext>.fromOpaque(owner).takeUnretainedValue()
      return this.ticketKeys.prepare(name, vector, cipher, code, encrypts: encrypts == 1, at: this.now())
    }

  private static let writeTicket: @convention(c) (OpaquePointer?, UnsafeMutableRawPointer?) -> CInt = {
    guard let session = $0, let argument = $1, let current = SSL_get_session(session) else { return 0 }
    let this = Unmanaged<TLSContext>.fromOpaque(argument).takeUnretainedValue()
    return this.trust(in: session).write(in: current) ? 1 : 0
  }

  /// Resumes a session if its ticket can be decrypted and its certificate has not expired. Other clients get a full
  /// handshake.
  private static let acceptTicket:
    @convention(c) (
      OpaquePointer?, OpaquePointer?, UnsafePointer<UInt8>?, Int, SSL_TICKET_STATUS, UnsafeMutableRawPointer?
    ) -> SSL_TICKET_RETURN = { _, earlier, _, _, status, argument in
      guard status == SSL_TICKET_SUCCESS || status == SSL_TICKET_SUCCESS_RENEW, let earlier, let argument,
        Unmanaged<TLSContext>.fromOpaque(argument).takeUnretainedValue().mayResume(earlier)
      else { return SSL_TICKET_RETURN_IGNORE_RENEW }
      return status == SSL_TICKET_SUCCESS ? SSL_TICKET_RETURN_USE : SSL_TICKET_RETURN_USE_RENEW
    }

  /// Returns whether a session may be resumed: the certificate that the other side originally presented, if any, must
  /// not have expired. Nothing else checks this, and each resumption issues a new ticket, so a session could otherwise
  /// be extended forever.
  func mayResume(_ session: OpaquePointer) -> Bool {
    guard let certificate = SSL_SESSION_get0_peer(session) else { return true }
    return CertificateChain.expirySeconds(of: certificate).map { $0 > now() } ?? false
  }

  private static func make(
    _ method: OpaquePointer?, _ minimumVersion: TLSVersion, usesKernel: Bool,
    _ prepare: (OpaquePointer) throws(TLSError) -> Void
  ) throws(TLSError) -> OpaquePointer {
    ERR_clear_error()
    guard let context = SSL_CTX_new(method) else { throw .last("SSL_CTX_new") }
    do throws(TLSError) {
      let version = minimumVersion == .tls13 ? ccrypto_tls13() : ccrypto_tls12()
      guard ccrypto_set_minimum_version(context, version) == 1 else { throw .last("MinimumVersion=") }
      guard SSL_CTX_set_cipher_list(context, ciphers) == 1 else { throw .last("SSL_CTX_set_cipher_list") }
      // Never prompt for a key's pass phrase, because no user is present.
      SSL_CTX_set_default_passwd_cb(context) { _, _, _, _ in -1 }
      try prepare(context)
    } catch {
      SSL_CTX_free(context)
      throw error
    }
    ccrypto_set_modes(context)
    if usesKernel { ccrypto_set_kernel_sending(context) }
    SSL_CTX_set_default_read_buffer_len(context, readBytes)
    return context
  }

  private static func use(_ certificate: Certificate, in context: OpaquePointer) throws(TLSError) {
    guard SSL_CTX_use_certificate_chain_file(context, certificate.file) == 1 else {
      throw .last(reading: certificate.file)
    }
    guard SSL_CTX_use_PrivateKey_file(context, certificate.privateKeyFile, SSL_FILETYPE_PEM) == 1 else {
      throw .last(reading: certificate.privateKeyFile)
    }
  }

  /// Selects a site certificate by the requested server name. Other nodes always get the host's certificate, even if a
  /// site certificate has the same name, because they trust only the cluster's authority.
  private static let chooseCertificate:
    @convention(c) (OpaquePointer?, UnsafeMutablePointer<CInt>?, UnsafeMutableRawPointer?) -> CInt = {
      session, _, argument in
      guard let session, let argument, let name = TLSHello(session: session).serverName else { return 1 }
      let (this, host) = (Unmanaged<TLSContext>.fromOpaque(argument).takeUnretainedValue(), PeerAddress.Host.name(name))
      if TLSHello(session: session).prefers(certificateProtocol), this.isValidForHost(host) { return 1 }
      // If several certificates match, the one that expires last is taken to be the renewal.
      let site = this.siteCertificates.filter { $0.isValidForHost(host) }.max { $0.endSeconds < $1.endSeconds }
      return site?.present(in: session) == false ? 0 : 1
    }

  /// Negotiates the application protocol. A client that offers only unsupported protocols is rejected (RFC 7301 section
  /// 3.2), because it mistook this server for another one or was misdirected. If a client offers none, the protocol is
  /// detected from its first line.
  private static let chooseProtocol:
    @convention(c) (
      OpaquePointer?, UnsafeMutablePointer<UnsafePointer<UInt8>?>?, UnsafeMutablePointer<UInt8>?,
      UnsafePointer<UInt8>?, UInt32, UnsafeMutableRawPointer?
    ) -> CInt = { session, chosen, chosenCount, offered, offeredCount, argument in
      func choose(_ ours: StaticString) -> Bool {
        var place: UnsafeMutablePointer<UInt8>?
        let result = SSL_select_next_proto(
          &place, chosenCount, ours.utf8Start, UInt32(ours.utf8CodeUnitCount), offered, offeredCount)
        guard result == OPENSSL_NPN_NEGOTIATED, let place else { return false }
        chosen?.pointee = UnsafePointer(place)
        return true
      }
      guard choose(certificateProtocol) else {
        return choose(httpProtocolList) ? SSL_TLSEXT_ERR_OK : SSL_TLSEXT_ERR_ALERT_FATAL
      }
      let this = argument.map { Unmanaged<TLSContext>.fromOpaque($0).takeUnretainedValue() }
      if this?.authorities.isEmpty == false { SSL_set_verify(session, SSL_VERIFY_PEER, nil) }
      return SSL_TLSEXT_ERR_OK
    }
}
