import KVCore
import KVLinux

/// The token that root's kvctl uses if none is named: `root.token`, beside the file of `Tokens=`. It goes only to the hosts of that
/// configuration, and after they have shown their certificates if they have any for each other.
enum RootToken {
  /// Nil if there is none that this user may read.
  static func load(_ configuration: Configuration) throws(CommandError) -> String? {
    guard let path = path(configuration) else { return nil }
    do throws(SystemError) { _ = try File(path: path) } catch { return nil }
    return try TokenOption.token(in: path)
  }

  /// Whether this user lacks only the permission to read it.
  static func isUnreadable(_ configuration: Configuration) -> Bool {
    guard !Process.isRoot, configuration.isManaged, let path = path(configuration) else { return false }
    do throws(SystemError) { _ = try File(path: path) } catch { return !error.isAbsent }
    return false
  }

  private static func path(_ configuration: Configuration) -> String? {
    guard let tokens = configuration.access.tokensFile, let slash = tokens.lastIndex(of: "/") else { return nil }
    return tokens[...slash] + HostFile.rootToken.rawValue
  }

  /// Whether the hosts can prove who they are. `kvctl init` writes the token only if they can.
  static func needsTLS(_ configuration: Configuration) -> Bool {
    let tls = configuration.tls
    return tls.betweenNodes != .no || tls.certificateFile != nil && tls.peerAuthoritiesFile != nil
  }

  /// How root speaks to the hosts of its configuration.
  static func manner(_ configuration: Configuration) throws(CommandError) -> Endpoint.Manner {
    var manner = Endpoint.Manner(token: try load(configuration), isTokenFound: true)
    guard needsTLS(configuration) else { return manner }
    do throws(TLSError) {
      manner.tls = try TLSContext(connectingTo: configuration.tls.peerAuthoritiesFile, asksForHosts: true)
    } catch {
      throw CommandError(.configuration, "\(error)")
    }
    return manner
  }

  /// The addresses at which the configuration lists the named hosts; nil if one is not listed, or is to be asked in clear text.
  /// A host's name stands for its listed address, wherever DNS would lead.
  static func listed(_ nodes: [NodeAddress], in configuration: Configuration) -> [NodeAddress]? {
    let found = nodes.compactMap { node -> NodeAddress? in
      let isLocal = node.address.host == .name("localhost")
      let peer =
        configuration.peers.first { $0.address == node.address }
        ?? configuration.peers.first {
          $0.address.port == node.address.port
            && (isLocal ? $0.name == configuration.nodeName : node.address.host == .name($0.name.lowercased()))
        }
      return node.isEncrypted == false ? nil : peer.map { NodeAddress($0.address, isEncrypted: node.isEncrypted) }
    }
    return found.count == nodes.count ? found : nil
  }
}
