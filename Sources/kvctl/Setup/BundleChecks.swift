import KVCore
import KVLinux

/// The checks that a host runs on a bundle before it changes any file.
struct BundleChecks {
  let bundle: Bundle
  let directory: HostDirectory
  /// The cluster files that are currently on the host.
  let present: [HostFile: [UInt8]]

  private func refusal(_ text: String) -> CommandError { CommandError(.failure, text) }

  /// Fails unless the bundle is addressed to this host and the host belongs to no other cluster.
  func checkHost() throws(CommandError) {
    guard let identifier = present[.identifier] else { return try checkNewHost() }
    guard identifier.settingLines == [bundle.cluster] else {
      throw refusal(
        "this host is in another cluster (\(directory.path(of: .identifier))); take it out there with kvctl host remove, or run kvctl reset here"
      )
    }
    let name = try directory.configuration().nodeName
    guard present[.hostSettings] == nil || name == bundle.host else {
      throw refusal("this host is \(name), not \(bundle.host)")
    }
    guard let own = present[.list].map(ClusterList.init), let sent = bundle.files[.list].map(ClusterList.init) else {
      return
    }
    // The sender was down during a change to the list, and has since made a conflicting change.
    if sent.revision == own.revision, bundle.purpose == .update, try sent.peers() != own.peers() {
      throw refusal("this host has another list of hosts of the same revision, \(own.revision); run the command here")
    }
    guard sent.revision < own.revision else { return }
    throw refusal(
      "this host has a later list of hosts (revision \(own.revision), not \(sent.revision)); run the command here")
  }

  private func checkNewHost() throws(CommandError) {
    guard bundle.purpose.isForNewHost, let list = bundle.files[.list] else {
      throw refusal(
        "this host has none of the cluster's files; if it was reinstalled, run kvctl host replace \(bundle.host)")
    }
    let configuration = try directory.configuration()
    guard configuration.peers.isEmpty else {
      throw refusal(
        "this host is in another cluster: it has [Peers] already, with \(configuration.peers.map(\.name).listed); kvctl init --take-over takes that over"
      )
    }
    let others = (configuration.layoutHosts ?? []).subtracting([bundle.host])
    guard bundle.purpose != .found || others.isEmpty || bundle.mayReuseOldDisks else {
      throw refusal(
        "\(configuration.dataDirectory) belongs to another cluster, with \(others.sorted().listed); take it back with --take-back, or erase it there with kvctl reset"
      )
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

  /// Fails if other configuration files on this host would override the bundle's settings, or if a new host's security
  /// settings would differ from the cluster's. `configuration` is the configuration after installing `written`.
  func check(_ configuration: Configuration, _ written: [HostFile: [UInt8]]) throws(CommandError) {
    let overridden = { (setting: String) in
      refusal("another file of this host's configuration sets \(setting); remove it there")
    }
    if let list = bundle.files[.list], try ClusterList(list).peers() != configuration.peers {
      throw overridden("[Peers]")
    }
    guard configuration.nodeName == bundle.host else { throw overridden("Name=\(configuration.nodeName)") }
    guard bundle.purpose.isForNewHost, present[.list] == nil else { return }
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
}

/// Determines which of the listed hosts is the local machine.
enum OwnHost {
  /// Returns the host called `name` or, if there is none, the hosts that match the short form of `name` or one of the
  /// machine's addresses.
  static func candidates(among peers: [Peer], named name: String) -> [Peer] {
    let named = peers.filter { $0.name == name }
    return named.isEmpty ? peers.filter { $0.name == name.prefix { $0 != "." } || isOwn($0.address.host) } : named
  }

  /// The machine's addresses at which other machines could reach it.
  static var addresses: [IPAddress] {
    let local = ["127.0.0.0/8", "169.254.0.0/16", "::1/128", "fe80::/10"].compactMap { try? AddressBlock(parsing: $0) }
    return Process.addresses.filter { address in !local.contains { $0.contains(address) } }
  }

  /// If the machine no longer has its listed address, returns its entry with the machine's first address of the same
  /// family. Otherwise returns nil.
  static func entryWithNewAddress(in configuration: Configuration) -> Peer? {
    guard let own = configuration.peers.first(where: { $0.name == configuration.nodeName }),
      case .address(let listed) = own.address.host, !isOwn(own.address.host),
      let address = addresses.first(where: { "\($0)".contains(":") == "\(listed)".contains(":") })
    else { return nil }
    return Peer(name: own.name, address: PeerAddress(host: .address(address), port: own.address.port))
  }

  /// Returns whether `host` resolves to an address of this machine. Binding a socket would prove nothing, because
  /// `ip_nonlocal_bind` allows any address.
  static func isOwn(_ host: PeerAddress.Host) -> Bool {
    let (addresses, own) = ((try? SocketAddress.resolve(host: "\(host)", port: 0)) ?? [], Process.addresses)
    return addresses.compactMap(\.address).contains { $0.isLoopback || own.contains($0) }
  }
}
