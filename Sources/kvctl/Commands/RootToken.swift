import KVCore
import KVLinux

/// The access key that root's kvctl uses by default: `root.token`, in the directory of the `Tokens=` file. The key is
/// sent only to the hosts of that configuration, and, if the hosts have certificates for each other, only after they
/// have presented them.
enum RootToken {
  /// Returns the key's secret, or nil if the file is missing or this user may not read it.
  static func load(_ configuration: Configuration) throws(CommandError) -> String? {
    guard let path = path(configuration) else { return nil }
    do throws(SystemError) { _ = try File(path: path) } catch { return nil }
    return try TokenOption.token(in: path)
  }

  /// Returns whether this user lacks only the permission to read the key's file.
  static func isUnreadable(_ configuration: Configuration) -> Bool {
    guard !Process.isRoot, configuration.isManaged, let path = path(configuration) else { return false }
    do throws(SystemError) { _ = try File(path: path) } catch { return !error.isAbsent }
    return false
  }

  private static func path(_ configuration: Configuration) -> String? {
    guard let tokens = configuration.access.tokensFile, let slash = tokens.lastIndex(of: "/") else { return nil }
    return tokens[...slash] + HostFile.rootToken.rawValue
  }

  /// Returns whether the hosts can authenticate themselves by TLS. `kvctl init` writes root's access key only if they
  /// can.
  static func needsTLS(_ configuration: Configuration) -> Bool {
    let tls = configuration.tls
    return tls.betweenNodes != .no || tls.certificateFile != nil && tls.peerAuthoritiesFile != nil
  }

  /// Returns the options with which root connects to the hosts of the configuration.
  static func connectionOptions(_ configuration: Configuration) throws(CommandError) -> Endpoint.ConnectionOptions {
    var manner = Endpoint.ConnectionOptions(token: try load(configuration), isTokenFound: true)
    guard needsTLS(configuration) else { return manner }
    do throws(TLSError) {
      manner.tls = try TLSContext(connectingTo: configuration.tls.peerAuthoritiesFile, asksForHosts: true)
    } catch {
      throw CommandError(.configuration, "\(error)")
    }
    return manner
  }

  /// Returns the configured addresses of the named hosts, or nil if any host is not configured or is named with
  /// `http://`. A host's name always maps to its configured address, regardless of DNS.
  static func configuredAddresses(_ nodes: [NodeAddress], in configuration: Configuration) -> [NodeAddress]? {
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
