import KVCore
import KVLinux
import SimulatedSystem

/// The certificates and access keys of a cluster that `kvctl init` has made. The secret of each key is its name.
enum Credentials {
  /// The key in each host's tokens file.
  static let root = "root"
  /// The key that is kept in the cluster.
  static let admin = "admin"

  private static let authorityFile = "authority.pem"
  /// The certificates are older than any simulated clock is behind.
  private static let ageNanoseconds: Int64 = 30 * 86_400 * 1_000_000_000

  static func token(_ name: String, _ grants: Grants = .all) -> Token {
    Token(name: name, digest: SHA256.digest(Array(name.utf8)), grants: grants)
  }

  /// Writes the files into the schedule's directory, where no fault reaches them.
  static func issueCertificates(hostCount: Int) throws {
    simulated_system_set_skew(-ageNanoseconds)
    defer { simulated_system_set_skew(0) }
    let authority = try CertificateAuthority(name: "simulated", days: 3650)
    try write(authority.pair.certificate, to: authorityFile)
    for peer in (0..<hostCount).map(SimulatedHost.peer) {
      let pair = try authority.issue(name: peer.name, hosts: [peer.address.host, .name(peer.name)], days: 825)
      try write(pair.certificate + pair.key, to: "\(peer.name).pem")
    }
  }

  /// Requires an access key of each client, and a certificate of each host.
  static func require(in configuration: inout Configuration) {
    (configuration.access.usesClusterTokens, configuration.access.anonymous) = (true, Grants.none)
    (configuration.access.tokensFile, configuration.access.tokens) = ("tokens", TokenList([token(root)]))
    let file = "\(configuration.nodeName).pem"
    (configuration.tls.certificateFile, configuration.tls.privateKeyFile) = (file, file)
    (configuration.tls.peerAuthoritiesFile, configuration.tls.betweenNodes) = (authorityFile, .required)
  }

  private static func write(_ bytes: [UInt8], to name: String) throws {
    let file = try Directory(path: ".").createFile(name)
    try bytes.withBytes { try file.write($0, at: 0) }
  }
}
