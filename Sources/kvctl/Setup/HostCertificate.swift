import KVCore
import KVHTTP
import KVLinux

/// An additional name or address to include in certificates: `s3.example.org` or `*.s3.example.org` for all hosts, or
/// `node1=203.0.113.1` for one host.
struct CertificateName: Equatable, Sendable, CustomStringConvertible {
  /// The host that the name applies to, or nil if it applies to all hosts.
  let owner: String?
  let host: PeerAddress.Host

  init(parsing text: String) throws(SettingError) {
    let parts = text.split(separator: "=", maxSplits: 1, omittingEmptySubsequences: false).map(String.init)
    owner = parts.count == 2 ? try NodeName.parse(parts[0]) : nil
    let name = parts.last ?? ""
    let wildcard = name.hasPrefix("*.") ? "*." : ""
    if let address = IPAddress(name) {
      host = .address(address)
    } else if !name.contains(":"), !name.hasSuffix("."),
      case .name(let domain)? = try? PeerAddress(parsing: String(name.dropFirst(wildcard.count))).host,
      wildcard.isEmpty || domain.contains(".")
    {
      host = .name(wildcard + domain)
    } else {
      throw SettingError(expected: "a name such as s3.example.org or *.s3.example.org, or an IP address")
    }
  }

  var description: String { owner.map { "\($0)=\(host)" } ?? "\(host)" }

  /// Returns the entry that the host called `name` needs in `AllowedHosts=` for this name, if any. Addresses are always
  /// allowed, and wildcards belong in `Domain=`.
  func allowedHost(of name: String) -> String? {
    guard owner == nil || owner == name, case .name(let text) = host, !text.hasPrefix("*") else { return nil }
    return text
  }

  /// Parses the contents of the file `names`.
  static func list(in contents: [UInt8]?) throws(CommandError) -> [CertificateName] {
    try (contents ?? []).settingLines.map { line throws(CommandError) in
      do throws(SettingError) { return try CertificateName(parsing: line) } catch {
        throw CommandError(
          .configuration, "\(HostFile.names.rawValue): '\(PrintableText.escape(Array(line.utf8)))': \(error)")
      }
    }
  }

  /// Returns the contents of the file `names` with any of the given names that it lacks appended.
  static func file(_ contents: [UInt8]?, adding names: [CertificateName]) throws(CommandError) -> [UInt8] {
    var known = try list(in: contents)
    var file =
      contents ?? [UInt8](lines: ["# Further names in the hosts' certificates, one a line. Then run: kvctl cert renew"])
    for name in names where !known.contains(name) {
      file += [UInt8](lines: (file.isEmpty || file.last == UInt8(ascii: "\n") ? [] : [""]) + ["\(name)"])
      known.append(name)
    }
    return file
  }
}

/// Issues host certificates and the cluster's certificate authority, and decides when renewal is due.
enum HostCertificate {
  /// The validity period of a certificate authority, which is also the maximum for the certificates that it issues.
  static let authorityDays = 3650
  /// Apple's systems refuse certificates that are valid for longer.
  static let daysDefault = 825
  private static let renewalDaysMin = 60
  private static let addressesMax = 32

  /// Returns the names and addresses at which clients and other hosts reach `peer`.
  static func hosts(of peer: Peer, _ further: [CertificateName]) -> [PeerAddress.Host] {
    let own = further.filter { $0.owner == nil || $0.owner == peer.name }.map(\.host)
    return ([peer.address.host, .name(peer.name.lowercased())] + own).withoutRepeats
  }

  /// Returns the names and addresses that this host's certificate must cover, given the contents of the file `names`.
  static func requiredHosts(_ configuration: Configuration, _ names: [UInt8]?) throws(CommandError) -> [PeerAddress
    .Host]
  {
    let (own, further) = (
      configuration.peers.filter { $0.name == configuration.nodeName }, try CertificateName.list(in: names)
    )
    return own.flatMap { hosts(of: $0, further) } + [.name("localhost")]
  }

  /// Returns the machine's own names and addresses, except those that would let it impersonate another host.
  private static func machineHosts(_ configuration: Configuration) -> [PeerAddress.Host] {
    let names = [Process.fullHostName, Process.hostName].compactMap {
      try? CertificateName(parsing: $0?.lowercased() ?? "").host
    }
    let others = configuration.peers.filter { $0.name != configuration.nodeName }.flatMap { hosts(of: $0, []) }
    return (names + OwnHost.addresses.prefix(addressesMax).map { .address($0) }).filter { !others.contains($0) }
  }

  /// Returns the validity period in days for a renewed certificate, or nil if renewal is not due. A certificate that is
  /// not yet valid was issued under a wrong clock, and is renewed too.
  static func validityDaysIfRenewalDue(validSeconds: (start: Int, end: Int), now: Int) -> Int? {
    let (whole, left) = (validSeconds.end - validSeconds.start, validSeconds.end - now)
    guard left < max(whole / 2, renewalDaysMin / 2 * 86_400) || now < validSeconds.start else { return nil }
    return min(max(whole / 86_400, renewalDaysMin), authorityDays)
  }

  static func chain(_ contents: [UInt8], named name: String) throws(CommandError) -> CertificateChain {
    try translatingTLSError { () throws(TLSError) in try CertificateChain(contents, named: name) }
  }

  static func newAuthority(named name: String) throws(CommandError) -> CertificateAuthority.Pair {
    try translatingTLSError { () throws(TLSError) in try CertificateAuthority(name: name, days: authorityDays).pair }
  }

  /// Issues a certificate for this machine that covers `hosts` and the machine's own names and addresses.
  static func issue(
    for configuration: Configuration, _ hosts: [PeerAddress.Host], days: Int, by files: [HostFile: [UInt8]]
  ) throws(CommandError) -> [UInt8] {
    try issue(
      name: configuration.nodeName, hosts: (hosts + machineHosts(configuration)).withoutRepeats, days: days, by: files)
  }

  /// Issues a certificate from the authority in `files`, and returns it followed by its private key.
  static func issue(name: String, hosts: [PeerAddress.Host], days: Int, by files: [HostFile: [UInt8]])
    throws(CommandError) -> [UInt8]
  {
    let authority = CertificateAuthority.Pair(certificate: files[.authority] ?? [], key: files[.authorityKey] ?? [])
    let pair = try translatingTLSError { () throws(TLSError) in
      try CertificateAuthority(authority).issue(name: name, hosts: hosts, days: days)
    }
    return pair.certificate + pair.key
  }

  static func translatingTLSError<Result: ~Copyable>(_ make: () throws(TLSError) -> Result) throws(CommandError)
    -> Result
  {
    try translatingError({ CommandError(.failure, "\($0)") }, make)
  }
}

extension CertificateChain {
  /// Returns whether the chain was issued by one of `authorities`, which is the contents of a PEM file.
  func isIssued(by authorities: [UInt8]?) -> Bool {
    (try? verify(by: try CertificateChain(authorities ?? [], named: ""))) != nil
  }
}
