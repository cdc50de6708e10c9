import KVCore
import KVLinux

/// The steps by which `kvctl init` takes over a cluster that was made by hand. Each is complete on all hosts before the next
/// begins, so the hosts always accept each other. None goes back, so all can be repeated.
struct TakeOver {
  enum Step: String, Sendable, CaseIterable {
    /// The list moves to `cluster.conf`, and the hosts trust the new authority beside theirs.
    case trust
    /// They show certificates from it.
    case certify
    /// They encrypt what they send each other.
    case encrypt
    /// They require that, and keys of clients. They accept requests that are not signed with `Secret=`.
    case close
    /// They give up the earlier authorities, `Secret=` and `AllowedPeers=`.
    case finish
  }

  let ownName: String
  /// This host's come first in each step: it keeps the keys for a second run.
  let steps: [[Rollout.Delivery]]
  /// What clients will notice, for people.
  let consequences: [String]

  /// Without an `authority`, a new one is made.
  init(_ wish: Founding.Wish, authority: CertificateAuthority.Pair?, in directory: HostDirectory) throws(CommandError) {
    let (found, current) = (try directory.read(), try directory.configuration())
    let peers = try Self.peers(wish, current)
    let present = found[.identifier] == nil ? [:] : found
    let cluster = present[.identifier]?.settingLines.first ?? Bundle.newIdentifier()
    let list = ClusterList(peers: peers, copies: current.cluster.copies, placement: current.cluster.placement)
    var files: [HostFile: [UInt8]] = [.list: present[.list].flatMap { $0.revision > 0 ? $0 : nil } ?? list.bytes]
    if !wish.isOpen {
      let earlier = present[.authorityKey].map {
        CertificateAuthority.Pair(certificate: present[.authority] ?? [], key: $0)
      }
      let pair =
        if let kept = earlier ?? authority { kept } else {
          try HostCertificate.newAuthority(named: "kvnode cluster \(cluster.prefix(8))")
        }
      (files[.authority], files[.authorityKey]) = (pair.certificate.firstCertificate, pair.key)
      files[.rootToken] = found[.rootToken] ?? [UInt8](lines: [Token.newText])
      files[.names] = try CertificateName.file(present[.names], adding: wish.names)
    }
    let own = current.nodeName
    steps = (wish.isOpen ? [.trust] : Step.allCases).map { step in
      peers.putting(first: own).map { peer in
        var bundle = Bundle(purpose: .takeOver, cluster: cluster, host: peer.name, files: files)
        bundle.step = step
        if peer.name == own, !current.access.hasTokens {
          bundle.files[.pendingAdminToken] = [UInt8](lines: [Token.newText])
        }
        return (peer, bundle)
      }
    }
    ownName = own
    consequences =
      wish.isOpen ? ["Nothing changes for clients."] : Self.consequences(current, keepsAuthority: authority != nil)
  }

  private static func peers(_ wish: Founding.Wish, _ current: Configuration) throws(CommandError) -> [Peer] {
    guard !wish.isOpen || !current.access.isGuarded && current.tls.betweenNodes == .no else {
      throw CommandError(.usage, "--open is for a cluster without keys and without TLS between its hosts")
    }
    guard current.peers.isEmpty else {
      guard wish.peers.isEmpty || wish.peers == current.peers else {
        let hosts = current.peers.map(ClusterList.line).joined(separator: " ")
        throw CommandError(.usage, "the hosts are \(hosts); name none, and change them afterwards with kvctl host")
      }
      guard current.peers.contains(where: { $0.name == current.nodeName }) else {
        throw CommandError(.usage, "[Peers] does not have this host, \(current.nodeName); run this on one that it has")
      }
      return current.peers
    }
    guard wish.peers.map(\.name) == [current.nodeName] else {
      throw CommandError(
        .usage, "this host runs alone: name it as \(current.nodeName)=ADDRESS, and add others afterwards")
    }
    return wish.peers
  }

  private static func consequences(_ current: Configuration, keepsAuthority: Bool) -> [String] {
    let access = current.access
    let anonymous =
      access.anonymous.map { "Without a key they may do the same as now: \($0)." }
      ?? (access.hasTokens
        ? "Those on the hosts themselves need a key too; root's kvctl has one."
        : "All need a key from now on, and get 401 without one; --open leaves the cluster open.")
    let trust =
      "Those that use TLS need the new authority.pem, unless a host's certificate is kept for them (see below); "
      + "--authority keeps your authority."
    let lines = [
      access.hasTokens ? "Their keys stay valid." : nil, anonymous,
      current.tls.certificateFile != nil && !keepsAuthority ? trust : nil,
      access.allowedClients.isEmpty
        ? nil : "AllowedClients= and AllowedPeers= stay: add a new host there before kvctl host add.",
    ]
    return ["No value moves, and the hosts serve meanwhile. For clients:"] + lines.compactMap { $0.map { "- \($0)" } }
  }
}
