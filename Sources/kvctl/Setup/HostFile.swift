import KVCore
import KVLinux

/// A file that `kvctl init` installs on a host. The files are written in the order of the cases, so that access is
/// restricted before the host has a list of hosts, and each file exists before a setting refers to it.
enum HostFile: String, CaseIterable, Sendable {
  case identifier = "cluster-id"
  case authority = "authority.pem"
  case authorityKey = "authority.key"
  case names
  /// The host's certificate and its private key, in one file so that a single rename renews both.
  case certificate = "host.pem"
  case sites = "sites.pem"
  case rootToken = "root.token"
  case tokens
  /// The secret of the access key `admin`, before and after the cluster has accepted that key. The secret stays on the
  /// host that generated it.
  case pendingAdminToken = "admin.token.new"
  case adminToken = "admin.token"
  case hostSettings = "host.conf"
  case nameSettings = "names.conf"
  case accessSettings = "access.conf"
  case list = "cluster.conf"
  /// Must match `ConfigurationFiles.sealedOfferFileName`.
  case offer = "offer.sealed"

  /// Who may read a file.
  enum Readers { case all, node, root }

  /// The files that are identical on all hosts, and are therefore sent in bundles.
  static let shared: [HostFile] = [
    .authority, .authorityKey, .names, .sites, .rootToken, .tokens, .accessSettings, .list,
  ]

  var isDropIn: Bool { rawValue.hasSuffix(".conf") }

  var readers: Readers {
    switch self {
    case .identifier, .authority, .names, .hostSettings, .nameSettings, .accessSettings, .list: .all
    case .certificate, .sites, .tokens, .offer: .node
    case .authorityKey, .rootToken, .pendingAdminToken, .adminToken: .root
    }
  }
}

extension [UInt8] {
  /// The lines of a text file that are neither empty nor comments.
  var settingLines: [String] {
    TextFile.lines(of: self).map { String(decoding: TextFile.trimmed($0), as: UTF8.self) }
      .filter { !$0.isEmpty && !$0.hasPrefix("#") }
  }

  private static let revisionPrefix = ConfigurationFiles.revisionOpening

  /// The number in the file's revision comment, or 0 if there is none. Of two versions of a file, the one with the
  /// higher number is newer.
  var revision: Int {
    let line = TextFile.lines(of: self).first { $0.starts(with: Self.revisionPrefix.utf8) }
    return line.flatMap { UInt32(String(decoding: $0.dropFirst(Self.revisionPrefix.count), as: UTF8.self)) }.map(
      Int.init) ?? 0
  }

  func with(revision: Int) -> [UInt8] {
    var lines = TextFile.lines(of: self)
    let line = Array("\(Self.revisionPrefix)\(revision)".utf8)[...]
    if let index = lines.firstIndex(where: { $0.starts(with: Self.revisionPrefix.utf8) }) {
      lines[index] = line
    } else {
      lines.insert(line, at: 0)
    }
    return Array(lines.joined(separator: "\n".utf8))
  }

  /// The contents of a PEM file up to the end of its first certificate.
  var firstCertificate: [UInt8] {
    firstRange(of: "-----END CERTIFICATE-----".utf8).map { self[..<$0.upperBound] + "\n".utf8 }.map(Array.init) ?? self
  }

  /// Creates the contents of a text file, with a newline after each line.
  init(lines: [String]) { self = Array(lines.map { "\($0)\n" }.joined().utf8) }
}
