import KVCore
import KVLinux

/// The TLS contexts for a node's connections, built from its settings.
package struct TLSContexts: Sendable {
  /// The maximum number of days before its expiry at which a certificate is reported. An authority is reported earlier,
  /// because a new one must be distributed to all clients.
  private static let noticeDays = (certificate: 14, authority: 365)

  /// The context for incoming connections, or nil if TLS is off.
  private(set) var accepting: TLSContext?
  /// The context for connections to other nodes, or nil if they are not encrypted.
  private(set) var connecting: TLSContext?
  /// The authority that clients must trust, or nil if the host does not know it.
  private(set) var authority: ServerAuthority?
  /// Whether kernel encryption is configured but unavailable.
  private(set) var lacksKernel = false
  /// When the authority of `PeerAuthorities=` that vouches for the certificate expires, in seconds since 1970.
  private(set) var authorityEndSeconds: Int?
  /// The time at which the host's own certificate became valid, or nil if it cannot be read.
  private var startSeconds: Int?
  /// The reason why the other hosts would refuse the certificate. This fails a reload, but not a start, as in earlier
  /// releases.
  package private(set) var refusalByPeers: TLSError?

  /// Builds the contexts. Throws if a file is unusable.
  package init(_ settings: TLSSettings) throws(TLSError) {
    guard let file = settings.certificateFile, let key = settings.privateKeyFile else { return }
    let usesKernel = settings.encryptsInKernel && Socket.isKernelTLSAvailable
    lacksKernel = settings.encryptsInKernel && !usesKernel
    let certificate = TLSContext.Certificate(file: file, privateKeyFile: key)
    accepting = try TLSContext(
      accepting: certificate, minimumVersion: settings.minimumVersion,
      peerAuthoritiesFile: settings.peerAuthoritiesFile, clientAuthoritiesFile: settings.clientAuthoritiesFile,
      sitesFile: settings.sitesFile, usesKernel: usesKernel)
    authority = ServerAuthority(settings)
    if settings.betweenNodes != .no {
      connecting = try TLSContext(
        connectingTo: settings.peerAuthoritiesFile, minimumVersion: .tls13, showing: certificate, usesKernel: usesKernel
      )
    }
    // A certificate in OpenSSL's own format with trust settings can be used, but cannot be parsed here.
    let own = try? CertificateChain(file: file)
    startSeconds = own?.startSeconds
    guard let own, let path = settings.peerAuthoritiesFile,
      let authorities = try? CertificateChain(file: path)
    else { return }
    authorityEndSeconds = try? own.verify(by: authorities)
    guard let host = settings.expectedHosts.first else { return }
    if !settings.expectedHosts.contains(where: own.isValidForHost) {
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

  /// Returns the certificates' problems that an administrator should know about.
  func problems(atSeconds now: Int) -> [Problem] {
    guard let accepting else { return [] }
    let daysMax = Self.noticeDays
    let ending = accepting.siteCertificates.sorted { $0.endSeconds < $1.endSeconds }.compactMap { site in
      let names = site.hosts.compactMap { if case .name(let name) = $0 { name } else { nil } }
      return Self.expiry(site.endSeconds, since: site.startSeconds, daysMax: daysMax.certificate, now: now).map {
        Problem(
          .certificate, "the certificate for \(names.first ?? "a site") \($0)", figures: ["site": 1], targets: names)
      }
    }
    // A self-signed certificate is its own authority.
    let authorityEnd = authorityEndSeconds == accepting.expiresAtSeconds ? nil : authorityEndSeconds
    let own = [
      refusalByPeers.map { Problem(.certificate, "\($0)") },
      Self.expiry(accepting.expiresAtSeconds, since: startSeconds, daysMax: daysMax.certificate, now: now).map {
        Problem(.certificate, "the certificate \($0)")
      },
      Self.expiry(authorityEnd, since: nil, daysMax: daysMax.authority, now: now).map {
        Problem(.authority, "the authority \($0)")
      },
    ]
    // Only the first few site certificates are reported, because the status has a limited size.
    return own.compactMap(\.self) + ending.prefix(3)
  }

  /// Describes a certificate's expiry once it is near: within `daysMax`, and within the last quarter of the
  /// certificate's lifetime. ACME clients renew when a third of the lifetime is left, or earlier.
  static func expiry(_ end: Int?, since start: Int?, daysMax: Int, now: Int) -> String? {
    guard let end, case let left = end - now, left < min(daysMax * 86_400, start.map { (end - $0) / 4 } ?? .max) else {
      return nil
    }
    guard left >= 0 else { return "has expired" }
    return "expires in \(left < 2 * 86_400 ? Counted(left / 3600, "hour") : Counted(left / 86_400, "day"))"
  }
}
