import CCrypto
import Glibc
import KVCore

/// With what connections are encrypted: a certificate, its key, and what is accepted (SSL_CTX_new(3)).
///
/// OpenSSL counts its owners and locks what they share, its stores of authorities too, and nothing here changes it once it has
/// been made: so it may be used on all threads.
package final class TLSContext: @unchecked Sendable {
  /// How much of what has arrived is read at a time, so that several records cost one call: four whole ones of TLS 1.3, and
  /// room for alignment. More would cost more, since OpenSSL moves the rest forward after each record.
  private static let readBytes = 4 * (TLSRecordBatch.recordBytes + 22) + 8
  /// What is spoken here, as ALPN (RFC 7301) writes it, each with its length before it.
  private static let http: StaticString = "\u{08}http/1.1\u{08}http/1.0"
  /// HTTP too, by a name under which the clients that have a certificate to show are asked for it, and others are not: a browser
  /// would ask its user.
  private static let certified: StaticString = "\u{06}kvnode"
  /// Both, in the order of preference.
  private static let certifiedFirst: StaticString = "\u{06}kvnode\u{08}http/1.1"

  /// What is spoken by TLS 1.2: no key outlives its connection, and nothing is authenticated before it is encrypted
  /// (RFC 9325 section 4.2). TLS 1.3 knows no other.
  private static let ciphers = "ECDHE+AESGCM:ECDHE+CHACHA20"

  /// How sessions reach their sockets. It is made once and never changed.
  private nonisolated(unsafe) static let usualSocketMethod = ccrypto_socket_method()
  /// The same where the kernel may encrypt what is sent; that is made once and never changed, too.
  private nonisolated(unsafe) static let kernelSocketMethod = ccrypto_kernel_socket_method()

  /// Says the time, in seconds since 1970.
  package typealias Clock = @Sendable () -> Int

  /// The host's.
  package static let wallClock: Clock = { Int(Instant.wallNanoseconds / 1_000_000_000) }

  let context: OpaquePointer
  /// Whether the kernel is to encrypt what is sent, wherever it can.
  let usesKernel: Bool
  private let now: Clock
  private let ticketKeys = TLSTicketKeys()
  /// Whose certificates the clients that connect may show.
  private let authorities: [TLSAuthorities]
  /// When the certificate ends, in seconds since 1970; nil if none is shown.
  package let expiresAtSeconds: Int?
  /// The certificates for clients that ask for one of their names.
  package let sites: [CertificateChain]

  /// The two files of a certificate, in PEM, the first with its chain.
  package struct Certificate: Sendable {
    let file: String
    let privateKeyFile: String

    /// The files at those paths.
    package init(file: String, privateKeyFile: String) { (self.file, self.privateKeyFile) = (file, privateKeyFile) }
  }

  /// For the clients that connect to this host. One that shows a certificate must have it from one of the authorities in one of the
  /// files; showing one is optional. The kernel may encrypt what is sent only if the process ignores SIGPIPE.
  package init(
    accepting certificate: Certificate, minimumVersion: TLSVersion, peerAuthoritiesFile: String?,
    clientAuthoritiesFile: String?, sitesFile: String? = nil, usesKernel: Bool = false, now: @escaping Clock = wallClock
  ) throws(TLSError) {
    (self.usesKernel, self.now) = (usesKernel, now)
    sites = try sitesFile.map(CertificateChain.all(inFile:)) ?? []
    let files = [(TLSTrust.peer, peerAuthoritiesFile), (.client, clientAuthoritiesFile)]
    var authorities: [TLSAuthorities] = []
    for case (let trust, let file?) in files { authorities.append(try TLSAuthorities(file, trust)) }
    context = try Self.make(TLS_server_method(), minimumVersion, usesKernel: usesKernel) { context throws(TLSError) in
      try Self.use(certificate, in: context)
      for each in authorities { try each.admit(to: context) }
      if clientAuthoritiesFile != nil { SSL_CTX_set_verify(context, SSL_VERIFY_PEER, nil) }
    }
    self.authorities = authorities
    expiresAtSeconds = SSL_CTX_get0_certificate(context).flatMap(CertificateChain.end)
    // Each session holds on to its context, and nothing is called but by a session.
    let this = Unmanaged.passUnretained(self).toOpaque()
    SSL_CTX_set_alpn_select_cb(context, Self.chooseProtocol, this)
    if !sites.isEmpty { SSL_CTX_set_client_hello_cb(context, Self.chooseCertificate, this) }
    ccrypto_set_ticket_keys(context, this, Self.prepareTicket)
    if !authorities.isEmpty { SSL_CTX_set_session_ticket_cb(context, Self.writeTicket, Self.takeTicket, this) }
    // Sessions that are taken up again must be ours, where certificates are looked at (SSL_CTX_set_session_id_context(3)).
    SSL_CTX_set_session_id_context(context, "kvnode", 6)
  }

  /// For connections that this host makes. The other side's certificate must come from one of the authorities in the file,
  /// in PEM, or without one from those that the system trusts or that are in `furtherAuthoritiesFile`, if that can be read. It
  /// may be shown one too. With `asksForHosts`, a node shows its host's certificate although a site's has the name too. The kernel
  /// may encrypt what is sent only where the process ignores SIGPIPE.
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
    (authorities, expiresAtSeconds, sites) = ([], nil, [])
    if certificate != nil || asksForHosts {
      let protocols = Self.certifiedFirst
      SSL_CTX_set_alpn_protos(context, protocols.utf8Start, CUnsignedInt(protocols.utf8CodeUnitCount))
    }
  }

  deinit { SSL_CTX_free(context) }

  /// Whether the certificate that it shows is for that name or address.
  package func isFor(_ host: PeerAddress.Host) -> Bool {
    SSL_CTX_get0_certificate(context).map(host.isNamed(in:)) ?? false
  }

  /// How its sessions reach their sockets.
  var socketMethod: OpaquePointer? { usesKernel ? Self.kernelSocketMethod : Self.usualSocketMethod }

  /// What the side that has connected counts as, by the certificate that was shown.
  func trust(in session: OpaquePointer) -> TLSTrust {
    guard SSL_get_verify_result(session) == X509_V_OK, let certificate = SSL_get0_peer_certificate(session),
      let current = SSL_get_session(session)
    else { return [] }
    // A session that is taken up again has the certificate without those that led to the authority.
    if let known = TLSTrust(in: current) { return known }
    guard SSL_session_reused(session) == 0 else { return [] }
    let chain = SSL_get_peer_cert_chain(session)
    return authorities.filter { $0.vouch(for: certificate, chain) }.reduce(into: []) { $0.formUnion($1.trust) }
  }

  // Spelled out: modules that import this class would import OpenSSL's headers with a type of theirs, and with _FORTIFY_SOURCE these
  // contradict Glibc's.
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

  /// A client that comes with a ticket that can be read is known again; others go through the whole handshake.
  private static let takeTicket:
    @convention(c) (
      OpaquePointer?, OpaquePointer?, UnsafePointer<UInt8>?, Int, SSL_TICKET_STATUS, UnsafeMutableRawPointer?
    ) -> SSL_TICKET_RETURN = { _, earlier, _, _, status, argument in
      guard status == SSL_TICKET_SUCCESS || status == SSL_TICKET_SUCCESS_RENEW, let earlier, let argument,
        Unmanaged<TLSContext>.fromOpaque(argument).takeUnretainedValue().mayGoOn(earlier)
      else { return SSL_TICKET_RETURN_IGNORE_RENEW }
      return status == SSL_TICKET_SUCCESS ? SSL_TICKET_RETURN_USE : SSL_TICKET_RETURN_USE_RENEW
    }

  /// Whether the certificate that the other side showed when the session began, if any, is still good. Nothing else looks: each
  /// connection that takes a session up brings another ticket, and so they would go on for ever.
  func mayGoOn(_ session: OpaquePointer) -> Bool {
    guard let certificate = SSL_SESSION_get0_peer(session) else { return true }
    return CertificateChain.end(of: certificate).map { $0 > now() } ?? false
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
      // No user is there to be asked for a key's pass phrase.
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

  /// Other hosts trust only the cluster's authority, also under a name that a site's certificate has.
  private static let chooseCertificate:
    @convention(c) (OpaquePointer?, UnsafeMutablePointer<CInt>?, UnsafeMutableRawPointer?) -> CInt = {
      session, _, argument in
      guard let session, let argument, let name = TLSHello(session: session).serverName else { return 1 }
      let (this, host) = (Unmanaged<TLSContext>.fromOpaque(argument).takeUnretainedValue(), PeerAddress.Host.name(name))
      if TLSHello(session: session).prefers(certified), this.isFor(host) { return 1 }
      // Of two for a name, the one that lasts longer has replaced the other.
      let site = this.sites.filter { $0.isFor(host) }.max { $0.endSeconds < $1.endSeconds }
      return site?.show(in: session) == false ? 0 : 1
    }

  /// A client that offers other protocols alone is turned away (RFC 7301 section 3.2): it takes this for another server, or
  /// a client wants it to. One that offers none shows by its first line what it speaks.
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
      guard choose(certified) else { return choose(http) ? SSL_TLSEXT_ERR_OK : SSL_TLSEXT_ERR_ALERT_FATAL }
      let this = argument.map { Unmanaged<TLSContext>.fromOpaque($0).takeUnretainedValue() }
      if this?.authorities.isEmpty == false { SSL_set_verify(session, SSL_VERIFY_PEER, nil) }
      return SSL_TLSEXT_ERR_OK
    }
}
