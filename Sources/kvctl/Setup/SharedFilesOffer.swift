import KVCore
import KVDialect
import KVHTTP
import KVLinux

/// The files that change after `kvctl init`, which each host offers to hosts that have missed a change.
///
/// The node serves the offer, sealed with a secret that only root has on each host. Clients therefore cannot read the
/// private keys in it, and a node cannot write another host's files.
struct SharedFilesOffer: Equatable {
  private static let kinds: [HostFile] = [.names, .sites, .list]
  /// The maximum number of hosts to query. A few suffice, because each host also offers the changes that it has
  /// received.
  private static let queriedHostsMax = 8

  private(set) var files: [HostFile: [UInt8]]

  /// Creates an offer from a host's files, keeping only the kinds that are offered.
  init(of files: [HostFile: [UInt8]]) { self.files = files.filter { Self.kinds.contains($0.key) } }

  /// Opens a sealed offer. Returns nil unless it was sealed with the same secrets as those in `own`.
  init?(sealed: [UInt8], _ own: [HostFile: [UInt8]]) {
    guard let bytes = Self.seal(own).open(sealed), let bundle = try? Bundle(parsing: bytes) else { return nil }
    self.init(of: bundle.files)
  }

  func sealed(as bundle: Bundle, _ own: [HostFile: [UInt8]]) -> [UInt8] {
    Self.seal(own).seal(Bundle(purpose: .update, cluster: bundle.cluster, host: bundle.host, files: files).bytes)
  }

  /// Derives the seal from the cluster identifier and the authority's private key. An open cluster has no authority,
  /// and uses the identifier alone.
  private static func seal(_ own: [HostFile: [UInt8]]) -> MessageCipher {
    MessageCipher(secret: (own[.identifier] ?? []) + (own[.authorityKey] ?? []))
  }

  /// Adopts the files of `other` that have a later revision, and merges the site certificates.
  mutating func merge(_ other: SharedFilesOffer) {
    for (file, contents) in other.files where files[file] != contents {
      if file == .sites {
        files[file] = SiteCertificateList(files[file]).merging(SiteCertificateList(contents)).bytes
      } else if contents.revision > files[file]?.revision ?? 0 {
        files[file] = contents
      }
    }
  }

  /// Fetches the offers of other hosts and installs the changes that this host lacks. Returns messages for the user.
  static func catchUp(_ member: Membership, isDryRun: Bool) throws(CommandError) -> [String] {
    let (nodes, own) = (try member.nodes().withShortTimeout, member.configuration.nodeName)
    let others = Array(nodes.all.filter { $0.name != own }.shuffled().prefix(queriedHostsMax))
    let limits = nodes.configuration.limits
    let answers = try Runtime.value {
      await others.concurrentMap(on: IOExecutor.current) { endpoint in
        await Result(of: { () async throws(CommandError) in try await fetch(from: endpoint, limits) })
      }
    }
    let received = answers.compactMap { try? $0.get() }
    if received.isEmpty, case .failure(let error)? = answers.first {
      throw CommandError(.unreachable, "no other host says what has changed: \(error.message)")
    }
    var latest = SharedFilesOffer(of: member.files)
    for offer in received.compactMap({ SharedFilesOffer(sealed: $0, member.files) }) { latest.merge(offer) }
    let news = latest.files.filter { member.files[$0] != $1 }
    // Releases before 0.11.0 wrote a line for each name, of which the node uses only the last.
    let hasLostNames = SettingsEdit.values(of: "AllowedHosts", in: "HTTP", member.files[.nameSettings] ?? []).count > 1
    guard !news.isEmpty || hasLostNames else { return [] }
    let bundle = Bundle(purpose: .catchUp, cluster: member.cluster, host: own, files: news)
    let lines = try Installation.run(bundle, in: member.directory, isDryRun: isDryRun)
    if news[.list] != nil, !isDryRun { UnfinishedCommand.forget(in: member.directory) }
    return lines
  }

  /// Fetches a host's sealed offer. Returns no bytes if the host has none.
  private static func fetch(from endpoint: Endpoint, _ limits: Limits) async throws(CommandError) -> [UInt8] {
    let connection = try await NodeConnection.open([endpoint], limits, subject: "BUNDLE")
    let answer = try await connection.sendRequest(
      HTTPRequestHead(method: "GET", target: HTTPTarget(key: [], query: Array("bundle".utf8))))
    if answer.status == 404 { return [] }
    guard answer.status == 200 else { throw try await connection.failure(answer, method: "GET") }
    return try await connection.receiveText(answer, bytesMax: Bundle.bytesMax)
  }
}
