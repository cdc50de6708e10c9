/// The `[TLS]` section: how connections are encrypted. docs/network.md says what that is worth.
package struct TLSSettings: Sendable, Equatable {
  /// Who must connect so.
  package enum Requirement: String, Sendable, WordSetting {
    /// None.
    case no
    /// All but other nodes.
    case clients
    /// Those too, and other hosts at the admin port.
    case all
  }

  /// Whether nodes encrypt what they tell each other.
  package enum BetweenNodes: String, Sendable, WordSetting {
    /// This one does not.
    case no
    /// This one does, and takes what others send in either way.
    case accepted
    /// All must.
    case required
  }

  /// The file with the certificate and its chain, an absolute path; nil if nothing is encrypted.
  package var certificateFile: String?
  /// The file with its key, an absolute path, or the name of a credential until the file has been looked for.
  package var privateKeyFile: String?
  /// The file with certificates and keys for clients that ask for one of their names, an absolute path.
  package var sitesFile: String?
  /// The oldest version that is spoken.
  package var minimumVersion = TLSVersion.tls12
  /// Who must connect so.
  package var required = Requirement.no
  /// Whether nodes encrypt what they tell each other.
  package var betweenNodes = BetweenNodes.no
  /// The file with the authorities whose certificates stand for tokens of the names in them, an absolute path.
  package var clientAuthoritiesFile: String?
  /// The file with the authorities whose certificates nodes show each other, an absolute path.
  package var peerAuthoritiesFile: String?
  /// Whether the kernel encrypts what is sent, if it can.
  package var encryptsInKernel = false
  /// The certificate must be for one of these, or the other hosts refuse it; empty if they need not look at it.
  package var expectedHosts: [PeerAddress.Host] = []

  /// Nothing is encrypted.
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
  /// Whether browsers get a page to look at the cluster, and to store and fetch with.
  package var servesPage = false
  /// The origins whose scripts may read and write, in lower case, or `*`; empty for none but the node's own.
  package var allowedOrigins: [String] = []
  /// The names that requests may be sent to, in lower case; empty for any.
  package var allowedHosts: [String] = []

  /// None of either is named.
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

/// Who may connect, by address. Addresses can be forged on an open network; docs/network.md says what this is worth.
package struct Access: Sendable, Equatable {
  /// Where clients may connect from; empty for anywhere.
  package var allowedClients: [AddressBlock] = []
  /// Where relayed requests may come from; empty for anywhere.
  package var allowedPeers: [AddressBlock] = []

  /// Whether a node without peers serves other hosts although no list says which.
  package var isOpenToAll = false
  /// The file with the tokens, an absolute path; nil if there are none.
  package var tokensFile: String?
  /// Whether the access keys that are kept in the cluster count too.
  package var usesClusterTokens = false
  /// What the file has. Only a node reads it: until then no token is known.
  package var tokens = TokenList([])
  /// Whether all users of the host may read the hashes in the file.
  package var isTokensFilePublic = false
  /// What a client that shows no token may do; nil if nothing is said of it.
  package var anonymous: Grants?

  /// Whether the admin port asks for tokens too.
  package var adminTakesTokens = false

  /// The defaults.
  package init() {}

  /// What rules by prefix allow every client.
  package private(set) var publicGrants = Grants.none
  package private(set) var publicGrantsOfVersions = Grants.none

  /// The same with what is kept in the cluster. If a name is used twice, the file's token has it.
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

  /// Whether clients are told apart by tokens.
  package var hasTokens: Bool { tokensFile != nil || usesClusterTokens }

  /// Whether it depends on who asks what may be asked.
  package var isGuarded: Bool { hasTokens || anonymous != nil }

  /// What every client may do, with or without a token, if the host is guarded.
  package var commonGrants: Grants { anonymous?.adding(publicGrants) ?? publicGrants }

  /// What may be asked without a token. Where only tokens are spoken of, other hosts need one, and the own one does not.
  package func anonymousGrants(isOwnHost: Bool) -> Grants {
    anonymous == nil && (!hasTokens || isOwnHost) ? .all : commonGrants
  }

  /// Whether there is no list.
  package var isUnrestricted: Bool { allowedClients.isEmpty && allowedPeers.isEmpty }

  /// Whether nothing is said of who may connect.
  var isUnset: Bool { isUnrestricted && !isOpenToAll && !isGuarded }

  /// Whether a connection from the address is taken at all: before its request is read, a node cannot be told from
  /// a client.
  package func permitsConnection(from address: IPAddress) -> Bool {
    allowedClients.isEmpty || contains(allowedClients, address) || contains(allowedPeers, address)
  }

  /// Whether requests from the address may be a client's.
  package func permitsClient(at address: IPAddress) -> Bool {
    allowedClients.isEmpty || contains(allowedClients, address)
  }

  /// Whether requests from the address may be relayed ones.
  package func permitsPeer(at address: IPAddress) -> Bool {
    allowedPeers.isEmpty || contains(allowedPeers, address)
  }

  private func contains(_ blocks: [AddressBlock], _ address: IPAddress) -> Bool {
    blocks.contains { $0.contains(address) }
  }
}
