import KVCore
import KVHTTP
import KVLinux

/// A further name or address for certificates: `s3.example.org` or `*.s3.example.org` for all hosts, `node1=203.0.113.1` for one.
struct CertificateName: Equatable, Sendable, CustomStringConvertible {
  /// Nil for all hosts.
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

  /// What `AllowedHosts=` of that host needs for it. Addresses are always allowed, and wildcards are for `Domain=`.
  func allowedHost(of name: String) -> String? {
    guard owner == nil || owner == name, case .name(let text) = host, !text.hasPrefix("*") else { return nil }
    return text
  }

  /// Reads the file `names`.
  static func list(in contents: [UInt8]?) throws(CommandError) -> [CertificateName] {
    try (contents ?? []).settingLines.map { line throws(CommandError) in
      do throws(SettingError) { return try CertificateName(parsing: line) } catch {
        throw CommandError(
          .configuration, "\(HostFile.names.rawValue): '\(PrintableText.escape(Array(line.utf8)))': \(error)")
      }
    }
  }

  /// That file with these names too.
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

/// The certificate of a host.
enum HostCertificate {
  /// How long an authority is valid, and so the longest that a certificate from it can be.
  static let authorityDays = 3650
  /// Apple's systems refuse certificates that are valid for longer.
  static let daysDefault = 825

  /// The names and addresses at which clients and other hosts reach it.
  static func hosts(of peer: Peer, _ further: [CertificateName]) -> [PeerAddress.Host] {
    let all =
      [peer.address.host, .name(peer.name.lowercased())]
      + further.filter { $0.owner == nil || $0.owner == peer.name }.map(\.host)
    return all.enumerated().filter { !all[..<$0].contains($1) }.map(\.element)
  }

  static func newAuthority(named name: String) throws(CommandError) -> CertificateAuthority.Pair {
    try making { () throws(TLSError) in try CertificateAuthority(name: name, days: authorityDays).pair }
  }

  /// A new certificate, followed by its key.
  static func issue(
    name: String, hosts: [PeerAddress.Host], days: Int, by authority: CertificateAuthority.Pair
  ) throws(CommandError) -> [UInt8] {
    let pair = try making { () throws(TLSError) in
      try CertificateAuthority(authority).issue(name: name, hosts: hosts, days: days)
    }
    return pair.certificate + pair.key
  }

  static func making<Result: ~Copyable>(_ make: () throws(TLSError) -> Result) throws(CommandError) -> Result {
    try translatingError({ CommandError(.failure, "\($0)") }, make)
  }
}
