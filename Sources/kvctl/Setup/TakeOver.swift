import KVCore
import KVLinux

/// The steps by which `kvctl init` takes over a cluster that was configured by hand. Each step completes on all hosts
/// before the next begins, so the hosts always accept each other. No step undoes a later one, so all can be repeated.
struct TakeOver {
  /// One step of a take-over. The steps run in the order of the cases.
  enum Step: String, Sendable, CaseIterable {
    /// The list of hosts moves to `cluster.conf`, and the hosts trust the new authority in addition to their old ones.
    case trust
    /// The hosts present certificates from the new authority.
    case certify
    /// The hosts encrypt their traffic to each other.
    case encrypt
    /// The hosts require TLS from each other and access keys from clients. They start accepting peer requests that are
    /// not signed with `Secret=`.
    case close
    /// The hosts drop the old authorities, `Secret=` and `AllowedPeers=`.
    case finish
    /// The hosts start using the disks of `--disks`. All hosts do so before the number of copies rises, or the new
    /// copies would fill the system disks.
    case addDisks = "add-disks"
    /// The hosts receive the list with the higher number of copies.
    case addCopies = "add-copies"

    /// The steps that follow `trust` unless the cluster stays open.
    static let closing: [Step] = [.certify, .encrypt, .close, .finish]
  }

  let ownName: String
  /// The deliveries of each step. This host's comes first, so that the generated secrets are saved for a second run.
  let steps: [[Rollout.Delivery]]
  /// A description for the user of the changes that clients will notice.
  let consequences: [String]
  /// Whether the cluster gains disks or copies.
  let movesValues: Bool

  /// Plans the steps. If `authority` is nil, a new one is generated.
  init(_ desired: Founding.Options, authority: CertificateAuthority.Pair?, in directory: HostDirectory)
    throws(CommandError)
  {
    let (found, current) = (try directory.read(), try directory.configuration())
    let peers = try Self.peers(desired, current)
    let present = found[.identifier] == nil ? [:] : found
    let cluster = present[.identifier]?.settingLines.first ?? Bundle.newIdentifier()
    let list =
      present[.list].flatMap { $0.revision > 0 ? ClusterList($0) : nil }
      ?? ClusterList(peers: peers, copies: current.cluster.copies, placement: current.cluster.placement)
    var files =
      desired.isOpen ? [:] : try Self.secrets(desired, authority, present, rootToken: found[.rootToken], cluster)
    files[.list] = list.bytes
    // The clients of such a cluster have no access keys, so they must be reconfigured in any case.
    let getsUsualAccess = !desired.disks.isEmpty && !desired.isOpen && !current.access.hasTokens
    if getsUsualAccess { files[.accessSettings] = SetupSettings.accessFileContents(isOpen: false, requiresTLS: false) }
    let growth = try Growth(desired, peers, current)
    let (own, grown) = (current.nodeName, list.changing(copies: growth?.copies, placement: growth?.placement).bytes)
    let order = [.trust] + (desired.isOpen ? [] : Step.closing) + (growth == nil ? [] : [.addDisks, .addCopies])
    steps = order.map { step in
      peers.putting(first: own).map { peer in
        var bundle = Bundle(purpose: .takeOver, cluster: cluster, host: peer.name, files: files)
        (bundle.step, bundle.disks) = (step, peer.weight > 0 ? desired.disks : [])
        if step == .addCopies { bundle.files[.list] = grown }
        if peer.name == own, !current.access.hasTokens {
          bundle.files[.pendingAdminToken] = [UInt8](lines: [Token.newText])
        }
        return (peer, bundle)
      }
    }
    (ownName, movesValues) = (own, growth != nil)
    let forClients =
      desired.isOpen ? ["Nothing changes."] : Self.consequences(current, keepsAuthority: authority != nil)
    let forMonitors = getsUsualAccess ? ["The admin port needs an access key too, and the hosts serve the page."] : []
    consequences =
      ["\(growth?.summary ?? "No value moves"), and the hosts serve meanwhile. For clients:"]
      + (forClients + forMonitors).map { "- \($0)" }
  }

  /// The changes that `--disks` and `--copies` make to the cluster. With `--disks`, the cluster also gets the defaults
  /// of a new one, since all values move in any case.
  private struct Growth {
    let copies: Int
    /// Nil if the placement rule does not change.
    let placement: PlacementRule?
    let summary: String

    /// Returns nil if neither option is given.
    init?(_ desired: Founding.Options, _ peers: [Peer], _ current: Configuration) throws(CommandError) {
      guard !desired.disks.isEmpty || desired.copies != nil else { return nil }
      copies = desired.copies ?? max(current.cluster.copies, desired.defaultCopies(for: peers, current))
      guard copies >= current.cluster.copies else {
        throw CommandError(
          .usage, "the cluster has Replicas=\(current.cluster.copies), which --take-over does not lower")
      }
      let count = peers.count { $0.weight > 0 }
      guard copies <= count || !desired.disks.isEmpty || !current.diskPatterns.isEmpty else {
        throw CommandError(
          .failure, "\(Counted(count, "host")) cannot keep \(copies) copies; add --disks, or use --copies \(count)")
      }
      placement = desired.disks.isEmpty ? nil : .rendezvous
      let moving = desired.disks.isEmpty ? "" : " and moves to \(desired.disks.listed)"
      summary = "Each value gets \(Counted(copies, "copy", "copies"))\(moving)"
    }
  }

  /// Returns the authority, root's access key and the additional certificate names, reusing those of an earlier run if
  /// there are any.
  private static func secrets(
    _ desired: Founding.Options, _ authority: CertificateAuthority.Pair?, _ present: [HostFile: [UInt8]],
    rootToken: [UInt8]?,
    _ cluster: String
  ) throws(CommandError) -> [HostFile: [UInt8]] {
    let earlier = present[.authorityKey].map {
      CertificateAuthority.Pair(certificate: present[.authority] ?? [], key: $0)
    }
    let pair =
      if let kept = earlier ?? authority { kept } else {
        try HostCertificate.newAuthority(named: "kvnode cluster \(cluster.prefix(8))")
      }
    return [
      .authority: pair.certificate.firstCertificate, .authorityKey: pair.key,
      .rootToken: rootToken ?? [UInt8](lines: [Token.newText]),
      .names: try CertificateName.file(present[.names], adding: desired.names),
    ]
  }

  private static func peers(_ desired: Founding.Options, _ current: Configuration) throws(CommandError) -> [Peer] {
    guard !desired.isOpen || !current.access.checksPermissions && current.tls.betweenNodes == .no else {
      throw CommandError(.usage, "--open is for a cluster without access keys and without TLS between its hosts")
    }
    guard current.peers.isEmpty else {
      guard desired.peers.isEmpty || desired.peers == current.peers else {
        let hosts = current.peers.map(ClusterList.line).joined(separator: " ")
        throw CommandError(.usage, "the hosts are \(hosts); name none, and change them afterwards with kvctl host")
      }
      guard current.peers.contains(where: { $0.name == current.nodeName }) else {
        throw CommandError(.usage, "[Peers] does not have this host, \(current.nodeName); run this on one that it has")
      }
      return current.peers
    }
    guard desired.peers.map(\.name) == [current.nodeName] else {
      throw CommandError(
        .usage, "this host runs alone: name it as \(current.nodeName)=ADDRESS, and add others afterwards")
    }
    return desired.peers
  }

  private static func consequences(_ current: Configuration, keepsAuthority: Bool) -> [String] {
    let access = current.access
    let anonymous =
      access.anonymous.map { "Without an access key they may do the same as now: \($0)." }
      ?? (access.hasTokens
        ? "Those on the hosts themselves need an access key too; root's kvctl has one."
        : "All need an access key from now on, and get 401 without one; --open leaves the cluster open.")
    let trust =
      "Those that use TLS need the new authority.pem, unless a host's certificate is kept for them (see below); "
      + "--authority keeps your authority."
    let lines = [
      access.hasTokens ? "Their access keys stay valid." : nil, anonymous,
      current.tls.certificateFile != nil && !keepsAuthority ? trust : nil,
      access.allowedClients.isEmpty
        ? nil : "AllowedClients= and AllowedPeers= stay: add a new host there before kvctl host add.",
    ]
    return lines.compactMap(\.self)
  }
}
