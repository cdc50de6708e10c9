/// The `[TLS]` section: how connections are encrypted. docs/network.md describes the protection that this gives.
package struct TLSSettings: Sendable, Equatable {
  /// The connections that must use TLS.
  package enum Requirement: String, Sendable, WordSetting {
    /// TLS is optional.
    case no
    /// All connections except those from other nodes.
    case clients
    /// Also connections from other nodes, and from other hosts to the admin port.
    case all
  }

  /// Whether traffic between nodes is encrypted.
  package enum BetweenNodes: String, Sendable, WordSetting {
    /// This node connects to its peers without TLS.
    case no
    /// This node connects with TLS, and accepts peers with or without it.
    case accepted
    /// All connections between nodes must use TLS.
    case required
  }

  /// The file with the certificate and its chain, an absolute path; nil if nothing is encrypted.
  package var certificateFile: String?
  /// The absolute path of the certificate's private key, or the name of a credential until that has been resolved to a
  /// path.
  package var privateKeyFile: String?
  /// The absolute path of a file with additional certificates and keys, which clients select by server name.
  package var sitesFile: String?
  /// The oldest TLS version that is accepted.
  package var minimumVersion = TLSVersion.tls12
  package var required = Requirement.no
  package var betweenNodes = BetweenNodes.no
  /// The absolute path of the certificate authorities for clients. A certificate that they issued acts as the access
  /// key of the same name.
  package var clientAuthoritiesFile: String?
  /// The absolute path of the certificate authorities that issue the certificates of nodes.
  package var peerAuthoritiesFile: String?
  /// Whether the kernel encrypts what is sent, if it can.
  package var encryptsInKernel = false
  /// Peers reject this host's certificate unless it is valid for one of these hosts. Empty if peers do not verify it.
  package var expectedHosts: [PeerAddress.Host] = []

  /// Creates settings without encryption.
  package init() {}
}

/// The versions of TLS that are in use.
package enum TLSVersion: String, Sendable, WordSetting {
  /// RFC 5246.
  case tls12 = "1.2"
  /// RFC 8446.
  case tls13 = "1.3"
}

/// The `[HTTP]` section: what browsers may do. docs/security.md says why.
package struct HTTPSettings: Sendable, Equatable {
  /// Whether the node serves the web page for viewing the cluster and for uploading and downloading values.
  package var servesPage = false
  /// The origins whose scripts may read and write, in lower case, or `*`; empty for none but the node's own.
  package var allowedOrigins: [String] = []
  /// The names that requests may be sent to, in lower case; empty for any.
  package var allowedHosts: [String] = []

  package init() {}

  /// Reads origins (RFC 6454 section 6.2), separated by blanks.
  static func parseOrigins(_ text: String) throws(SettingError) -> [String] {
    guard let origins = words(text, where: { $0 == "*" || isOrigin($0) }) else {
      throw SettingError(expected: "origins such as https://app.example.com, or *")
    }
    return origins
  }

  /// Reads the names of hosts, without ports, separated by blanks.
  static func parseHosts(_ text: String) throws(SettingError) -> [String] {
    guard let names = words(text, where: { !$0.contains(":") && !$0.contains("/") }) else {
      throw SettingError(expected: "names of hosts without ports")
    }
    return names
  }

  private static func isOrigin(_ word: String) -> Bool {
    ["http://", "https://"].contains { scheme in
      word.hasPrefix(scheme) && word.count > scheme.count && !word.dropFirst(scheme.count).contains("/")
    }
  }

  private static func words(_ text: String, where isOne: (String) -> Bool) -> [String]? {
    let words = WordList.words(of: text.lowercased()).map(String.init)
    return words.allSatisfy(isOne) ? words : nil
  }
}

/// The `[Access]` section: who may connect and what they may do. Addresses can be forged on an open network;
/// docs/network.md describes the protection that address lists give.
package struct Access: Sendable, Equatable {
  /// Where clients may connect from; empty for anywhere.
  package var allowedClients: [AddressBlock] = []
  /// Where relayed requests may come from; empty for anywhere.
  package var allowedPeers: [AddressBlock] = []

  /// Whether a node without peers serves other hosts even though no address list is configured.
  package var isOpenToAll = false
  /// The absolute path of the tokens file, which lists access keys; nil if there is none.
  package var tokensFile: String?
  /// Whether the access keys stored in the cluster are accepted too.
  package var usesClusterTokens = false
  /// The known access keys. Empty until the tokens file is loaded, which only a node does.
  package var tokens = TokenList([])
  /// Whether all users of the host can read the hashes in the tokens file.
  package var isTokensFilePublic = false
  /// The permissions of a client without an access key; nil if `Anonymous=` is not set.
  package var anonymous: Grants?

  /// Whether the admin port requires access keys too.
  package var adminRequiresTokens = false

  package init() {}

  /// The permissions that public rules grant to every client.
  package private(set) var publicGrants = Grants.none
  package private(set) var publicGrantsOfVersions = Grants.none

  /// Returns a copy that includes the cluster's access keys and public rules. If a name is used twice, the access key
  /// from the file takes precedence.
  package func adding(_ settings: SharedSettings) -> Access {
    var access = self
    let names = Set(tokens.tokens.map(\.name))
    if usesClusterTokens {
      access.tokens = TokenList(tokens.tokens + settings.tokens.tokens.filter { !names.contains($0.name) })
    }
    (access.publicGrants, access.publicGrantsOfVersions) = (
      settings.publicGrants(), settings.publicGrants(ofVersions: true)
    )
    return access
  }

  /// Whether clients are identified by access keys.
  package var hasTokens: Bool { tokensFile != nil || usesClusterTokens }

  /// Whether requests are subject to permission checks.
  package var checksPermissions: Bool { hasTokens || anonymous != nil }

  /// The permissions of every client, with or without an access key, when `checksPermissions` is true.
  package var grantsForEveryClient: Grants { anonymous?.adding(publicGrants) ?? publicGrants }

  /// Returns the permissions of a client without an access key. If access keys are configured but `Anonymous=` is not,
  /// clients on this host have all permissions, and clients on other hosts have only the public ones.
  package func anonymousGrants(isOwnHost: Bool) -> Grants {
    anonymous == nil && (!hasTokens || isOwnHost) ? .all : grantsForEveryClient
  }

  /// Whether neither `AllowedClients=` nor `AllowedPeers=` is set.
  package var isUnrestricted: Bool { allowedClients.isEmpty && allowedPeers.isEmpty }

  /// Whether no setting says who may connect.
  var isUnset: Bool { isUnrestricted && !isOpenToAll && !checksPermissions }

  /// Returns whether a connection from the address is accepted. Both lists apply, because a node cannot be
  /// distinguished from a client until its request has been read.
  package func permitsConnection(from address: IPAddress) -> Bool {
    allowedClients.isEmpty || contains(allowedClients, address) || contains(allowedPeers, address)
  }

  /// Returns whether client requests are accepted from the address.
  package func permitsClient(at address: IPAddress) -> Bool {
    allowedClients.isEmpty || contains(allowedClients, address)
  }

  /// Returns whether peer requests are accepted from the address.
  package func permitsPeer(at address: IPAddress) -> Bool {
    allowedPeers.isEmpty || contains(allowedPeers, address)
  }

  private func contains(_ blocks: [AddressBlock], _ address: IPAddress) -> Bool {
    blocks.contains { $0.contains(address) }
  }
}
