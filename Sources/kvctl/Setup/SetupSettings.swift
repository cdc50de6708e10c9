import KVCore
import KVLinux

/// What `kvctl init` writes, apart from the list of hosts.
enum SetupSettings {
  private static let copiesWanted = 3
  private static let rootName = "root"

  /// `host.conf`: what differs between hosts, and where the files lie.
  static func host(_ bundle: Bundle, _ directory: HostDirectory) -> [UInt8] {
    var lines = ["# For this host alone.", "[Node]", "Name=\(bundle.host)"] + disks(bundle.disks)
    guard bundle.files[.authority] != nil else { return [UInt8](lines: lines) }
    let certificate = directory.path(of: .certificate)
    lines += ["", "[Access]", "Tokens=\(directory.path(of: .tokens))"]
    lines += ["", "[TLS]", "Certificate=\(certificate)", "PrivateKey=\(certificate)"]
    return [UInt8](lines: lines + ["PeerAuthorities=\(directory.path(of: .authority))"])
  }

  /// The lines of `[Node]` for these patterns.
  static func disks(_ patterns: [String]) -> [String] {
    patterns.isEmpty ? [] : patterns.map { "Disks=\($0)" } + ["DisksOnly=yes"]
  }

  /// `access.conf`.
  static func access(isOpen: Bool, requiresTLS: Bool) -> [UInt8] {
    let head = ["# Keep it the same on all hosts. A new host gets a copy.", "[Access]"]
    guard !isOpen else { return [UInt8](lines: head + ["Open=yes"]) }
    let access = ["Anonymous=none", "ClusterTokens=yes", "AdminTokens=yes"]
    let tls = ["", "[TLS]", "Peers=required"] + (requiresTLS ? ["Required=clients"] : [])
    return [UInt8](lines: head + access + tls + ["", "[HTTP]", "Page=yes"])
  }

  /// `names.conf` for a host with these files; nil if it would set nothing. A host with the page serves clients without a key
  /// only under names that it knows.
  static func names(of host: String, _ files: [HostFile: [UInt8]], _ directory: HostDirectory) throws(CommandError)
    -> [UInt8]?
  {
    let names = try CertificateName.list(in: files[.names]).compactMap { $0.allowedHost(of: host) }
    let sites = files[.sites] == nil ? [] : ["[TLS]", "SiteCertificates=\(directory.path(of: .sites))"]
    guard !names.isEmpty || !sites.isEmpty || files[.nameSettings] != nil else { return nil }
    let head = "# kvctl writes this from \(directory.path(of: .names))."
    let allowed = names.isEmpty ? [] : ["AllowedHosts=\(names.withoutRepeats.joined(separator: " "))"]
    return [UInt8](lines: [head, "[HTTP]"] + allowed + sites)
  }

  /// The keys of a closed cluster: those that an earlier run has made, and the missing ones.
  static func keys(completing present: [HostFile: [UInt8]], cluster: String) throws(CommandError) -> [HostFile: [UInt8]]
  {
    var files = present.filter { HostFile.shared.contains($0.key) }
    // Once there is a list, other hosts may trust this authority.
    if files[.authorityKey] == nil, files[.list] == nil {
      let pair = try HostCertificate.newAuthority(named: "kvnode cluster \(cluster.prefix(8))")
      (files[.authority], files[.authorityKey]) = (pair.certificate, pair.key)
    }
    guard files[.tokens] == nil else { return files }
    let text = files[.rootToken]?.settingLines.first ?? Token.newText
    (files[.rootToken], files[.tokens]) = ([UInt8](lines: [text]), [UInt8](lines: [rootLine(text)]))
    return files
  }

  /// A file of tokens in which root has this one.
  static func tokens(_ contents: [UInt8], withRoot text: String) -> [UInt8] {
    var lines = TextFile.lines(of: contents).map { String(decoding: $0, as: UTF8.self) }
    if lines.last == "" { lines.removeLast() }
    if let index = lines.firstIndex(where: isOfRoot) {
      lines[index] = rootLine(text)
    } else {
      lines.append(rootLine(text))
    }
    return [UInt8](lines: lines)
  }

  /// Whether root's line in a file of tokens is for that `root.token`; nil if it has no such line.
  static func isRoot(_ token: [UInt8]?, in contents: [UInt8]) -> Bool? {
    contents.settingLines.first(where: isOfRoot).map { $0 == rootLine(token?.settingLines.first ?? "") }
  }

  private static func isOfRoot(_ line: String) -> Bool { line.filter { !$0.isWhitespace }.hasPrefix("\(rootName)=") }

  private static func rootLine(_ text: String) -> String {
    Token(name: rootName, digest: SHA256.digest(Array(text.utf8)), grants: .all).line
  }

  /// Three, if there are as many places. Of the other hosts' disks it is only known that each has one.
  static func copies(_ peers: [Peer], ownDiskCount: Int) -> Int {
    min(copiesWanted, max(1, peers.count { $0.weight > 0 } + max(ownDiskCount - 1, 0)))
  }

  /// What so many copies mean for a failure; nil if any one host may fail.
  static func caution(copies: Int, _ peers: [Peer]) -> String? {
    let command = ["kvctl", "init"] + peers.map(ClusterList.line) + ["--copies", "\(copiesWanted)", "--ssh"]
    let more =
      peers.count { $0.weight > 0 } >= copiesWanted
      ? "for three, run \(command.commandLine)" : "for three, give --copies 3 when you add the third host"
    if copies == 1 { return "With one copy, a lost disk loses its values; \(more)" }
    if copies == 2 { return "With two copies, a lost disk loses no value, but requests need both; \(more)" }
    return peers.count { $0.weight > 0 } < copiesWanted ? "Any one disk may fail, but not a whole host." : nil
  }
}

extension Token {
  static var newText: String { text(.random(count: randomByteCount)) }
}
