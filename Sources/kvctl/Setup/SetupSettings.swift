import KVCore
import KVLinux

/// Generates the files that `kvctl init` writes, apart from the list of hosts.
enum SetupSettings {
  private static let copiesWanted = 3
  private static let rootName = "root"

  /// Returns the contents of `host.conf`: the settings that differ between hosts, and the paths of the host's files.
  static func hostFileContents(_ bundle: Bundle, _ directory: HostDirectory) -> [UInt8] {
    var lines = ["# For this host alone.", "[Node]", "Name=\(bundle.host)"] + disks(bundle.disks)
    guard bundle.files[.authority] != nil else { return [UInt8](lines: lines) }
    let certificate = directory.path(of: .certificate)
    lines += ["", "[Access]", "Tokens=\(directory.path(of: .tokens))"]
    lines += ["", "[TLS]", "Certificate=\(certificate)", "PrivateKey=\(certificate)"]
    return [UInt8](lines: lines + ["PeerAuthorities=\(directory.path(of: .authority))"])
  }

  /// Returns the lines of `[Node]` that select the disks matching `patterns`.
  static func disks(_ patterns: [String]) -> [String] {
    patterns.isEmpty ? [] : patterns.map { "Disks=\($0)" } + ["DisksOnly=yes"]
  }

  /// Returns the contents of `access.conf`.
  static func accessFileContents(isOpen: Bool, requiresTLS: Bool) -> [UInt8] {
    let head = ["# Keep it the same on all hosts. A new host gets a copy.", "[Access]"]
    guard !isOpen else { return [UInt8](lines: head + ["Open=yes"]) }
    let access = ["Anonymous=none", "ClusterTokens=yes", "AdminTokens=yes"]
    let tls = ["", "[TLS]", "Peers=required"] + (requiresTLS ? ["Required=clients"] : [])
    return [UInt8](lines: head + access + tls + ["", "[HTTP]", "Page=yes"])
  }

  /// Returns the contents of `names.conf` for a host with `files`, or nil if the host needs no such file. A host that
  /// serves the web page accepts clients without an access key only under the names that it knows.
  static func namesFileContents(of host: String, _ files: [HostFile: [UInt8]], _ directory: HostDirectory)
    throws(CommandError)
    -> [UInt8]?
  {
    let names = try CertificateName.list(in: files[.names]).compactMap { $0.allowedHost(of: host) }
    let sites = files[.sites] == nil ? [] : ["[TLS]", "SiteCertificates=\(directory.path(of: .sites))"]
    guard !names.isEmpty || !sites.isEmpty || files[.nameSettings] != nil else { return nil }
    let head = "# kvctl writes this from \(directory.path(of: .names))."
    let allowed = names.isEmpty ? [] : ["AllowedHosts=\(names.withoutRepeats.joined(separator: " "))"]
    return [UInt8](lines: [head, "[HTTP]"] + allowed + sites)
  }

  /// Returns the authority and root's access key for a closed cluster, reusing those of an earlier run and generating
  /// the missing ones.
  static func secrets(completing present: [HostFile: [UInt8]], cluster: String) throws(CommandError) -> [HostFile:
    [UInt8]]
  {
    var files = present.filter { HostFile.shared.contains($0.key) }
    // Once the list of hosts exists, other hosts may already trust the existing authority.
    if files[.authorityKey] == nil, files[.list] == nil {
      let pair = try HostCertificate.newAuthority(named: "kvnode cluster \(cluster.prefix(8))")
      (files[.authority], files[.authorityKey]) = (pair.certificate, pair.key)
    }
    guard files[.tokens] == nil else { return files }
    let text = files[.rootToken]?.settingLines.first ?? Token.newText
    (files[.rootToken], files[.tokens]) = ([UInt8](lines: [text]), [UInt8](lines: [rootLine(text)]))
    return files
  }

  /// Returns the tokens file `contents` with root's secret set to `text`.
  static func tokens(_ contents: [UInt8], withRoot text: String) -> [UInt8] {
    var lines = TextFile.lines(of: contents).map { String(decoding: $0, as: UTF8.self) }
    if lines.last == "" { lines.removeLast() }
    if let index = lines.firstIndex(where: isRootKeyLine) {
      lines[index] = rootLine(text)
    } else {
      lines.append(rootLine(text))
    }
    return [UInt8](lines: lines)
  }

  /// Returns whether root's line in the tokens file `contents` matches `token`, the contents of `root.token`. Returns
  /// nil if there is no line for root.
  static func matchesRootKey(_ token: [UInt8]?, in contents: [UInt8]) -> Bool? {
    contents.settingLines.first(where: isRootKeyLine).map { $0 == rootLine(token?.settingLines.first ?? "") }
  }

  private static func isRootKeyLine(_ line: String) -> Bool {
    line.filter { !$0.isWhitespace }.hasPrefix("\(rootName)=")
  }

  private static func rootLine(_ text: String) -> String {
    Token(name: rootName, digest: SHA256.digest(Array(text.utf8)), grants: .all).line
  }

  /// Returns the default number of copies: three, or fewer if there are fewer disks. Each other host that stores values
  /// is assumed to have one disk.
  static func defaultCopies(_ peers: [Peer], ownDiskCount: Int) -> Int {
    min(copiesWanted, max(1, peers.count { $0.weight > 0 } + max(ownDiskCount - 1, 0)))
  }

  /// Returns a warning about the failures that `copies` cannot tolerate, or nil if any one host may fail.
  static func redundancyWarning(copies: Int, _ peers: [Peer]) -> String? {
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
