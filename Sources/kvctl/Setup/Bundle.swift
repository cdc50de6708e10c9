import KVCore
import KVHTTP
import KVLinux

/// The instruction that `kvctl join` carries out on one host, together with the files that it needs.
///
/// A bundle is encoded as `name=value` lines followed by a checksum. It names no paths, because each host decides where
/// its own files are stored.
struct Bundle: Equatable, Sendable {
  /// The kind of change that a bundle makes on its host.
  enum Purpose: String, Sendable, CaseIterable {
    /// The host is one of the founding members of a new cluster.
    case found
    /// The host joins a running cluster.
    case enter
    /// The list of hosts or the certificates presented to clients change.
    case update
    /// Like `update`, but the host fetched the change itself after missing it.
    case catchUp = "catch-up"
    /// The host was configured by hand, and performs one step of a `TakeOver`.
    case takeOver = "take-over"
    /// The host gets a new certificate.
    case renew
    /// The host's trusted certificate authorities or root's access key change.
    case rekey
    /// The host no longer stores values, and removes the cluster's secrets.
    case leave

    /// Whether the bundle is meant for a host that has none of the cluster's files yet.
    var isForNewHost: Bool { self == .found || self == .enter }
  }

  static let bytesMax = 8 << 20
  private static let headerLine = "kvnode-bundle=1"
  private static let identifierDigits = 32

  let purpose: Purpose
  /// The random identifier that distinguishes this cluster from others.
  let cluster: String
  var host: String
  var files: [HostFile: [UInt8]] = [:]
  /// The mount point patterns for the host's `Disks=` setting.
  var disks: [String] = []
  /// The settings of the other hosts. A new host refuses the bundle if its own security settings would differ.
  var settings = AgreedSettings(parsing: "")
  /// The validity period, in days, of a certificate that is issued for this bundle.
  var certificateValidityDays = HostCertificate.daysDefault

  /// The cluster identifier recorded in the stores' layouts, by which a new host distinguishes its own former disks
  /// from those of another cluster.
  var layoutClusterID: String?
  /// Whether the host may reuse disks that hold the data of an earlier cluster (`--take-back`).
  var mayReuseOldDisks = false
  var step: TakeOver.Step?

  static func newIdentifier() -> String { Hexadecimal.digits(.random(count: identifierDigits / 2)) }

  /// A copy of the bundle with the secret files emptied, for a dry run, in which the host's address may still turn out
  /// to be wrong.
  var withoutSecrets: Bundle {
    var bundle = self
    for file in files.keys where file.readers != .all { bundle.files[file] = [] }
    return bundle
  }

  var bytes: [UInt8] {
    let head = [
      Self.headerLine, "purpose=\(purpose.rawValue)", "cluster=\(cluster)", "host=\(host)",
      "disks=\(disks.joined(separator: " "))", "settings=\(settings)", "days=\(certificateValidityDays)",
    ]
    // These lines are written only when needed.
    let further = [
      layoutClusterID.map { "layout=\($0)" }, mayReuseOldDisks ? "take-back=yes" : nil,
      step.map { "step=\($0.rawValue)" },
    ]
    let lines =
      head + further.compactMap(\.self)
      + HostFile.shared.compactMap { file in files[file].map { "\(file.rawValue)=\(Base64.encode($0))" } }
    return [UInt8](lines: lines + [Self.checksumLine(after: lines)])
  }

  private static func checksumLine(after lines: [String]) -> String {
    "sha256=\(Hexadecimal.digits(SHA256.digest([UInt8](lines: lines))))"
  }
}

extension Bundle {
  /// Parses an encoded bundle. Errors never quote `bytes`, which may contain secrets.
  init(parsing bytes: [UInt8]) throws(SettingError) {
    let lines = bytes.count <= Self.bytesMax ? bytes.settingLines : []
    guard lines.first == Self.headerLine else {
      let isLater = lines.first?.hasPrefix("kvnode-bundle=") == true
      throw SettingError(expected: isLater ? "a bundle of this release; upgrade kvctl" : "a bundle that kvctl wrote")
    }
    guard lines.last == Self.checksumLine(after: lines.dropLast()) else {
      throw SettingError(expected: "a whole bundle, but this one is cut off or changed; copy it again")
    }
    let unknown = SettingError(
      expected: "a bundle of this release, but this one has a line that is not understood; upgrade kvctl")
    var values: [String: String] = [:]
    for line in lines.dropFirst().dropLast() {
      let parts = line.split(separator: "=", maxSplits: 1, omittingEmptySubsequences: false).map(String.init)
      guard parts.count == 2, values.updateValue(parts[1], forKey: parts[0]) == nil else { throw unknown }
    }
    let take = { (name: String) in values.removeValue(forKey: name) }
    guard let purpose = take("purpose").flatMap(Purpose.init), let cluster = take("cluster"),
      cluster.utf8.count == Self.identifierDigits, cluster.allSatisfy({ $0.isASCII && $0.isHexDigit }),
      let host = try? NodeName.parse(take("host") ?? ""), let settings = take("settings"),
      let disks = take("disks")?.split(separator: " ").map(String.init),
      disks.allSatisfy(DiskSettings.hasOnlyAllowedCharacters),
      let days = take("days").flatMap({ Int($0) }), (1...HostCertificate.authorityDays).contains(days)
    else { throw unknown }
    self.init(
      purpose: purpose, cluster: cluster, host: host, disks: disks, settings: AgreedSettings(parsing: settings),
      certificateValidityDays: days, layoutClusterID: take("layout"), mayReuseOldDisks: take("take-back") == "yes",
      step: take("step").flatMap(TakeOver.Step.init))
    guard (purpose == .takeOver) == (step != nil) else { throw unknown }
    for file in HostFile.shared {
      guard let text = take(file.rawValue) else { continue }
      guard let contents = text.isEmpty ? [] : Base64.decode(text) else { throw unknown }
      files[file] = contents
    }
    guard values.isEmpty else { throw unknown }
  }
}
