import KVCore
import KVLinux

/// What a node's connections are encrypted with, as the settings say.
package struct TLSContexts: Sendable {
  /// How many days before its end a certificate is reported. All clients need a new authority, which takes longer.
  private static let noticeDays = (certificate: 14, authority: 365)

  /// For the clients that connect to it; nil if nothing is encrypted.
  private(set) var accepting: TLSContext?
  /// For those that it makes to other nodes; nil if they are not.
  private(set) var connecting: TLSContext?
  /// Whether the kernel is to encrypt what is sent, and cannot.
  private(set) var lacksKernel = false
  /// When the authority of `PeerAuthorities=` that vouches for the certificate expires, in seconds since 1970.
  private(set) var authorityEndSeconds: Int?
  /// Why the other hosts would refuse the certificate. A reload fails for that; a start goes on, as in earlier releases.
  package private(set) var refusalByPeers: TLSError?

  /// Fails if a file cannot be used.
  package init(_ settings: TLSSettings) throws(TLSError) {
    guard let file = settings.certificateFile, let key = settings.privateKeyFile else { return }
    let usesKernel = settings.encryptsInKernel && Socket.kernelEncrypts
    lacksKernel = settings.encryptsInKernel && !usesKernel
    let certificate = TLSContext.Certificate(file: file, privateKeyFile: key)
    accepting = try TLSContext(
      accepting: certificate, minimumVersion: settings.minimumVersion,
      peerAuthoritiesFile: settings.peerAuthoritiesFile, clientAuthoritiesFile: settings.clientAuthoritiesFile,
      sitesFile: settings.sitesFile, usesKernel: usesKernel)
    if settings.betweenNodes != .no {
      connecting = try TLSContext(
        connectingTo: settings.peerAuthoritiesFile, minimumVersion: .tls13, showing: certificate, usesKernel: usesKernel
      )
    }
    // OpenSSL's own form with settings of trust can be used, but not examined.
    guard let own = try? CertificateChain(file: file), let path = settings.peerAuthoritiesFile,
      let authorities = try? CertificateChain(file: path)
    else { return }
    authorityEndSeconds = try? own.verify(by: authorities)
    guard let host = settings.expectedHosts.first else { return }
    if !settings.expectedHosts.contains(where: own.isFor) {
      let refusal = TLSError(
        subject: file,
        reason: "the certificate is not for \(host), this host's address in [Peers], so the other hosts would refuse it"
      )
      if settings.betweenNodes == .required { throw refusal }
      refusalByPeers = refusal
    }
    for role in CertificateChain.Role.allCases where refusalByPeers == nil {
      do throws(TLSError) { try own.verify(by: authorities, as: role) } catch {
        refusalByPeers = TLSError(
          subject: file,
          reason: "the other hosts would refuse the certificate (\(error.reason)); "
            + "one for clients belongs in SiteCertificates=, which kvctl cert add sets")
      }
    }
  }

  /// What an administrator has to know of the certificates.
  func problems(atSeconds now: Int) -> [Problem] {
    guard let accepting else { return [] }
    func ending(_ code: Problem.Code, _ subject: String, _ end: Int?, within days: Int) -> Problem? {
      guard let left = end.map({ $0 - now }), left < days * 86_400 else { return nil }
      return Problem(code, "\(subject) \(left < 0 ? "has expired" : "expires in \(Counted(left / 86_400, "day"))")")
    }
    let days = Self.noticeDays
    // Of many, the status has room for the first few.
    let sites = accepting.sites.sorted { $0.endSeconds < $1.endSeconds }.prefix(3).map {
      ending(
        .certificate, "the certificate for \($0.hosts.first ?? .name("a site"))", $0.endSeconds,
        within: days.certificate)
    }
    // A certificate that has signed itself is its own authority.
    let authorityEnd = authorityEndSeconds == accepting.expiresAtSeconds ? nil : authorityEndSeconds
    let own = [
      refusalByPeers.map { Problem(.certificate, "\($0)") },
      ending(.certificate, "the certificate", accepting.expiresAtSeconds, within: days.certificate),
      ending(.authority, "the authority", authorityEnd, within: days.authority),
    ]
    return (own + sites).compactMap(\.self)
  }
}
