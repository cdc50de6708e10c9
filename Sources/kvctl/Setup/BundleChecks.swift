import KVCore
import KVLinux

/// The reasons for which a host refuses a bundle.
struct BundleChecks {
  let bundle: Bundle
  let directory: HostDirectory
  /// The files that the host has.
  let present: [HostFile: [UInt8]]

  private func refusal(_ text: String) -> CommandError { CommandError(.failure, text) }

  /// Fails unless this is the host that is meant, and it is in no other cluster.
  func checkHost() throws(CommandError) {
    guard let identifier = present[.identifier] else { return try checkNewHost() }
    guard identifier.settingLines == [bundle.cluster] else {
      throw refusal(
        "this host is in another cluster (\(directory.path(of: .identifier))); take it out there with kvctl host remove"
      )
    }
    let name = try directory.configuration().nodeName
    guard present[.hostSettings] == nil || name == bundle.host else {
      throw refusal("this host is \(name), not \(bundle.host)")
    }
    guard let own = present[.list].map(ClusterList.init), let sent = bundle.files[.list].map(ClusterList.init),
      sent.revision < own.revision
    else { return }
    throw refusal(
      "this host has a later list of hosts (revision \(own.revision), not \(sent.revision)); run the command here")
  }

  private func checkNewHost() throws(CommandError) {
    guard bundle.purpose.isFirst, let list = bundle.files[.list] else {
      throw refusal(
        "this host has none of the cluster's files; if it was reinstalled, run kvctl host replace \(bundle.host)")
    }
    let configuration = try directory.configuration()
    guard configuration.peers.isEmpty else {
      throw refusal(
        "this host is in another cluster: it has [Peers] already, with \(configuration.peers.map(\.name).listed)")
    }
    let others = (configuration.layoutHosts ?? []).subtracting([bundle.host])
    guard bundle.purpose != .found || others.isEmpty else {
      throw refusal(
        "\(configuration.dataDirectory) belongs to another cluster, with \(others.sorted().listed); use an empty one")
    }
    if let file = HostFile.allCases.first(where: { present[$0] != nil }) {
      throw refusal("\(directory.path(of: file)) is there already, and would be replaced; move it away first")
    }
    let own = OwnHost.candidates(among: try ClusterList(list).peers(), named: configuration.nodeName)
    guard own.contains(where: { $0.name == bundle.host }) else {
      throw refusal(
        "this host is called \(configuration.nodeName), and is not \(bundle.host) by its name or address; "
          + "if it is meant, set Name=\(bundle.host) in [Node]")
    }
  }

  /// Fails if other files of this host would undo what the bundle is for. `configuration` is what it would have.
  func check(_ configuration: Configuration, _ written: [HostFile: [UInt8]]) throws(CommandError) {
    let overridden = { (setting: String) in
      refusal("another file of this host's configuration sets \(setting); remove it there")
    }
    if let list = bundle.files[.list], try ClusterList(list).peers() != configuration.peers {
      throw overridden("[Peers]")
    }
    guard configuration.nodeName == bundle.host else { throw overridden("Name=\(configuration.nodeName)") }
    guard bundle.purpose.isFirst, present[.list] == nil else { return }
    if bundle.files[.authority] != nil {
      let paths: [(String, String?, HostFile)] = [
        ("Tokens=", configuration.access.tokensFile, .tokens),
        ("PeerAuthorities=", configuration.tls.peerAuthoritiesFile, .authority),
      ]
      if let (name, _, _) = paths.first(where: { $1 != directory.path(of: $2) }) { throw overridden(name) }
      guard configuration.access.anonymous != nil else { throw overridden("Anonymous=") }
    }
    let own = AgreedSettings(configuration, digest: SHA256.digest)
    for setting in AgreedSettings.all where setting.isAboutSecurity {
      guard let theirs = bundle.settings[setting], let word = own[setting], word != theirs else { continue }
      throw refusal(
        "\(setting.name)= would be \(word) here, and is \(theirs) in the cluster; make it the same in \(directory.dropIns)"
      )
    }
  }

  /// The mount points that the host will use. A mistyped pattern must not put the values on the system's disk.
  func disks(of configuration: Configuration) throws(CommandError) -> [String] {
    let mounts = try CommandError.naming("the list of mounts") { () throws(SystemError) in try MountTable() }
    if let pattern = bundle.disks.first(where: { mounts.disks(matching: [$0]).isEmpty }) {
      throw refusal("no disk is mounted at \(pattern); mount it, or name others with --disks ('' for none)")
    }
    return mounts.disks(matching: configuration.diskPatterns).map(\.path).filter(DiskSettings.isPlain)
  }
}

/// Which of the listed hosts this machine is.
enum OwnHost {
  /// The one with its name; otherwise those with one of its addresses.
  static func candidates(among peers: [Peer], named name: String) -> [Peer] {
    let named = peers.filter { $0.name == name }
    return named.isEmpty ? peers.filter { $0.name == name.prefix { $0 != "." } || isOwn($0.address.host) } : named
  }

  /// A socket can be bound only to an address of this machine.
  static func isOwn(_ host: PeerAddress.Host) -> Bool {
    let addresses = (try? SocketAddress.resolve(host: "\(host)", port: 0)) ?? []
    return addresses.contains { address in
      do throws(SystemError) { _ = try Socket.listening(on: address, backlog: 1) } catch { return false }
      return true
    }
  }
}
