import KVCore

/// The private authority that a client must trust in order to accept a host's certificate.
package struct ServerAuthority: Sendable {
  /// The authority's certificates in PEM. The text never includes a private key.
  package let text: String
  /// The file that holds the certificates, or nil if it also holds a private key and so must not be given to clients.
  package let file: String?
  private let hostCertificate: CertificateChain
  private let siteCertificates: [CertificateChain]

  /// Reads the files of the settings. Returns nil unless the host's certificate is self-signed or was issued by
  /// `PeerAuthorities=`.
  package init?(_ settings: TLSSettings) {
    guard let ownFile = settings.certificateFile, let own = try? CertificateChain(file: ownFile) else { return nil }
    let path = settings.peerAuthoritiesFile ?? ownFile
    guard let authorities = try? CertificateChain(file: path), (try? own.verify(by: authorities)) != nil,
      let bytes = try? authorities.certificatesText
    else { return nil }
    (text, file) = (String(decoding: bytes, as: UTF8.self), authorities.hasKey ? nil : path)
    hostCertificate = own
    siteCertificates = settings.sitesFile.flatMap { try? CertificateChain.all(inFile: $0) } ?? []
  }

  /// Returns whether a client that connects to `host` is shown the certificate of this host or of one of its `peers`.
  /// Under other names it gets a site certificate or that of a proxy, which it would refuse if it trusted only this
  /// authority.
  package func isNeeded(toReach host: PeerAddress.Host, peers: [Peer]) -> Bool {
    guard !siteCertificates.contains(where: { $0.isValidForHost(host) }) else { return false }
    return hostCertificate.isValidForHost(host) || peers.contains { $0.address.host == host }
  }
}
