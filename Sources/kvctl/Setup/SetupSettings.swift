import KVCore
import KVLinux

/// What `kvctl init` writes, apart from the list of hosts.
enum SetupSettings {
  private static let copiesWanted = 3
  private static let rootName = "root"

  /// `host.conf`: what differs between hosts, and where the files lie.
  static func host(_ bundle: Bundle, _ directory: HostDirectory) -> [UInt8] {
    var lines = ["# For this host alone.", "[Node]", "Name=\(bundle.host)"] + bundle.disks.map { "Disks=\($0)" }
    guard bundle.files[.authority] != nil else { return [UInt8](lines: lines) }
    let certificate = directory.path(of: .certificate)
    lines += ["", "[Access]", "Tokens=\(directory.path(of: .tokens))"]
    lines += ["", "[TLS]", "Certificate=\(certificate)", "PrivateKey=\(certificate)"]
    return [UInt8](lines: lines + ["PeerAuthorities=\(directory.path(of: .authority))"])
  }

  /// `access.conf`.
  static func access(isOpen: Bool, requiresTLS: Bool) -> [UInt8] {
    let head = ["# Keep it the same on all hosts. A new host gets a copy.", "[Access]"]
    guard !isOpen else { return [UInt8](lines: head + ["Open=yes"]) }
    let access = ["Anonymous=none", "ClusterTokens=yes", "AdminTokens=yes"]
    let tls = ["", "[TLS]", "Peers=required"] + (requiresTLS ? ["Required=clients"] : [])
    return [UInt8](lines: head + access + tls + ["", "[HTTP]", "Page=yes"])
  }

  /// `names.conf`.
  static func names(_ names: [String], _ directory: HostDirectory) -> [UInt8] {
    let head = "# kvctl writes this from \(directory.path(of: .names))."
    return [UInt8](lines: [head, "[HTTP]"] + names.map { "AllowedHosts=\($0)" })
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
    let text = files[.rootToken]?.settingLines.first ?? Token.text(.random(count: Token.randomByteCount))
    (files[.rootToken], files[.tokens]) = ([UInt8](lines: [text]), [UInt8](lines: [rootLine(text)]))
    return files
  }

  /// A file of tokens in which root has another one.
  static func tokens(_ contents: [UInt8], withRoot text: String) -> [UInt8] {
    let lines = TextFile.lines(of: contents).map { String(decoding: $0, as: UTF8.self) }
    let isRoot = { (line: String) in line.filter { !$0.isWhitespace }.hasPrefix("\(rootName)=") }
    return Array(lines.map { isRoot($0) ? rootLine(text) : $0 }.joined(separator: "\n").utf8)
  }

  private static func rootLine(_ text: String) -> String {
    Token(name: rootName, digest: SHA256.digest(Array(text.utf8)), grants: .all).line
  }

  /// Three, if there are as many places. Of the other hosts' disks it is only known that each has one.
  static func copies(_ peers: [Peer], ownDiskCount: Int) -> Int {
    min(copiesWanted, max(1, peers.count { $0.weight > 0 } + max(ownDiskCount - 1, 0)))
  }

  /// What so many copies mean for a failure; nil if any one host may fail.
  static func caution(copies: Int, _ peers: [Peer]) -> String? {
    let more = "kvctl host add --copies 3 makes three once there are three hosts"
    if copies == 1 { return "With one copy, a lost disk loses its values; \(more)." }
    if copies == 2 { return "With two copies, a lost disk loses no value, but requests need both; \(more)." }
    return peers.count { $0.weight > 0 } < copiesWanted ? "Any one disk may fail, but not a whole host." : nil
  }
}
