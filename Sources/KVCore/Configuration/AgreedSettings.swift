import KVHTTP

/// The settings that should be identical on all hosts, each summarized in one word so that hosts can compare them. No
/// word reveals an access key, a secret, a prefix or an address.
package struct AgreedSettings: Sendable, Equatable, CustomStringConvertible {
  /// One compared setting and the function that summarizes it.
  package struct Setting: Sendable {
    package let name: String
    /// Whether a host with a different value might admit clients or unencrypted traffic that the other hosts refuse.
    package let isAboutSecurity: Bool
    fileprivate let summarize: @Sendable (Configuration, _ fingerprint: ([String]) -> String) -> String

    fileprivate init(
      _ name: String, isAboutSecurity: Bool = false,
      _ word: @escaping @Sendable (Configuration, ([String]) -> String) -> String
    ) {
      (self.name, self.isAboutSecurity, self.summarize) = (name, isAboutSecurity, word)
    }
  }

  /// All compared settings. `[Peers]`, `Replicas=` and `Placement=` are omitted, because the hosts agree on those
  /// through the layout.
  package static let all: [Setting] = [
    Setting("Tokens", isAboutSecurity: true) { $1($0.access.tokens.tokens.map(summary)) },
    Setting("ClusterTokens", isAboutSecurity: true) { host, _ in yesOrNo(host.access.usesClusterTokens) },
    // Compares the grants for clients on other machines, because a host behind a local proxy correctly has
    // Anonymous=none while the others have no such line.
    Setting("Anonymous", isAboutSecurity: true) { host, fingerprint in
      let grants = host.access.anonymousGrants(isOwnHost: false)
      return grants == .all || grants == .none
        ? "\(grants)" : fingerprint("\(grants)".split(separator: " ").map(String.init))
    },
    Setting("AdminTokens", isAboutSecurity: true) { host, _ in yesOrNo(host.access.adminRequiresTokens) },
    Setting("Secret", isAboutSecurity: true) { host, _ in presence(host.cluster.secretFile) },
    Setting("Peers", isAboutSecurity: true) { host, _ in host.tls.betweenNodes.rawValue },
    Setting("Required", isAboutSecurity: true) { host, _ in host.tls.required.rawValue },
    Setting("Certificate") { host, _ in presence(host.tls.certificateFile) },
    Setting("ClientAuthorities") { host, _ in presence(host.tls.clientAuthoritiesFile) },
    Setting("MinimumVersion") { host, _ in host.tls.minimumVersion.rawValue },
    Setting("AllowedClients") { $1($0.access.allowedClients.map { "\($0)" }) },
    Setting("AllowedOrigins") { $1($0.http.allowedOrigins) },
    Setting("SplitAbove") { host, _ in "\(host.cluster.splitAboveBytes >> 20)M" },
    Setting("PartRetention") { host, _ in "\(host.cluster.partRetention.components.seconds)s" },
    Setting("Domain") { $1([$0.s3.domain].compactMap(\.self)) },
    Setting("Region") { host, _ in host.s3.region ?? unset },
    Setting("UploadExpiry") { host, _ in "\(host.s3.uploadExpiry.components.seconds)s" },
    Setting("EntityTag") { host, _ in host.s3.entityTag.rawValue },
  ]

  private static let unset = "unset"
  private static let fingerprintBytes = 4

  private var summaries: [String: String] = [:]

  /// Summarizes a configuration. Lists are reduced to a fingerprint that does not depend on their order.
  package init(_ configuration: Configuration, digest: ([UInt8]) -> [UInt8]) {
    for setting in Self.all {
      summaries[setting.name] = setting.summarize(configuration) { items in
        let bytes = Array(Set(items).sorted().joined(separator: "\n").utf8)
        return items.isEmpty ? "none" : "#" + Hexadecimal.digits(Array(digest(bytes).prefix(Self.fingerprintBytes)))
      }
    }
  }

  /// Parses the format of `description`, ignoring settings that only a later release knows.
  package init(parsing text: String) {
    for word in text.split(separator: " ") {
      let parts = word.split(separator: "=", maxSplits: 1)
      guard parts.count == 2, let setting = Self.all.first(where: { $0.name == parts[0] }) else { continue }
      // Escaped because the text is printed to a terminal.
      summaries[setting.name] = PrintableText.escape(Array(parts[1].utf8))
    }
  }

  /// Returns the summary of a setting, or nil if the host does not report that setting.
  package subscript(setting: Setting) -> String? { summaries[setting.name] }

  /// A copy that contains only the security settings.
  package var securitySettingsOnly: AgreedSettings {
    var settings = self
    for setting in Self.all where !setting.isAboutSecurity { settings.summaries[setting.name] = nil }
    return settings
  }

  /// `Tokens=#3f9c01aa ClusterTokens=yes …`
  package var description: String {
    Self.all.compactMap { setting in self[setting].map { "\(setting.name)=\($0)" } }.joined(separator: " ")
  }

  /// Summarizes an access key. Two bytes of its hash distinguish a replacement from the old access key of the same
  /// name, but are too few to confirm a guess.
  private static func summary(_ token: Token) -> String {
    let hash = Hexadecimal.digits(Array(token.digest.prefix(2)))
    return "\(token.name) \(hash) \(token.signingSecret != nil) \(token.grants) \(token.until?.description ?? "")"
  }

  private static func yesOrNo(_ isOn: Bool) -> String { isOn ? "yes" : "no" }

  private static func presence(_ file: String?) -> String { file == nil ? unset : "set" }
}
