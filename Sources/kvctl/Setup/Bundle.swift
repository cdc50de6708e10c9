import KVCore
import KVHTTP
import KVLinux

/// What `kvctl join` is to do on one host, and the files for it. It is a text of `name=value` lines that ends with its checksum.
/// It names no path: the host decides where its files lie.
struct Bundle: Equatable, Sendable {
  enum Purpose: String, Sendable, CaseIterable {
    /// The host is one of a new cluster's.
    case found
    /// The host is new in a cluster that serves.
    case enter
    /// The list of hosts changes, or the certificates for clients.
    case update
    /// The same, fetched by the host itself.
    case catchUp = "catch-up"
    /// The host was set up by hand, and takes a step.
    case takeOver = "take-over"
    /// The host gets a new certificate.
    case renew
    /// The host trusts other authorities, or root gets another token.
    case rekey
    /// The host has no values any more, and gives up the cluster's keys.
    case leave

    /// Whether it is for a host that has none of the cluster's files.
    var isFirst: Bool { self == .found || self == .enter }
  }

  static let bytesMax = 8 << 20
  private static let opening = "kvnode-bundle=1"
  private static let identifierDigits = 32

  let purpose: Purpose
  /// What tells the cluster from others.
  let cluster: String
  var host: String
  var files: [HostFile: [UInt8]] = [:]
  /// For `Disks=`.
  var disks: [String] = []
  /// What the other hosts have; a new host must not be more open.
  var settings = AgreedSettings(parsing: "")
  /// How long a certificate that is made for this is valid.
  var days = HostCertificate.daysDefault

  /// What the cluster's stores know it by, so that a new host can tell its earlier disks from another cluster's.
  var layoutCluster: String?
  /// Whether the disks may hold an earlier cluster.
  var takesBack = false
  var step: TakeOver.Step?

  static func newIdentifier() -> String { Hexadecimal.digits(.random(count: identifierDigits / 2)) }

  /// The same for asking whether a host would take it. The address may still turn out to be a wrong one.
  var withoutSecrets: Bundle {
    var bundle = self
    for file in files.keys where file.readers != .all { bundle.files[file] = [] }
    return bundle
  }

  var bytes: [UInt8] {
    let head = [
      Self.opening, "purpose=\(purpose.rawValue)", "cluster=\(cluster)", "host=\(host)",
      "disks=\(disks.joined(separator: " "))", "settings=\(settings)", "days=\(days)",
    ]
    // Only if needed: earlier releases refuse lines that they do not know.
    let further = [
      layoutCluster.map { "layout=\($0)" }, takesBack ? "take-back=yes" : nil, step.map { "step=\($0.rawValue)" },
    ]
    let lines =
      head + further.compactMap(\.self)
      + HostFile.shared.compactMap { file in files[file].map { "\(file.rawValue)=\(Base64.encode($0))" } }
    return [UInt8](lines: lines + [Self.ending(after: lines)])
  }

  private static func ending(after lines: [String]) -> String {
    "sha256=\(Hexadecimal.digits(SHA256.digest([UInt8](lines: lines))))"
  }
}

extension Bundle {
  /// Reads `bytes`. No error repeats what is in them.
  init(parsing bytes: [UInt8]) throws(SettingError) {
    let lines = bytes.count <= Self.bytesMax ? bytes.settingLines : []
    guard lines.first == Self.opening else {
      let isLater = lines.first?.hasPrefix("kvnode-bundle=") == true
      throw SettingError(expected: isLater ? "a bundle of this release; upgrade kvctl" : "a bundle that kvctl wrote")
    }
    guard lines.last == Self.ending(after: lines.dropLast()) else {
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
      let disks = take("disks")?.split(separator: " ").map(String.init), disks.allSatisfy(DiskSettings.isPlain),
      let days = take("days").flatMap({ Int($0) }), (1...HostCertificate.authorityDays).contains(days)
    else { throw unknown }
    self.init(
      purpose: purpose, cluster: cluster, host: host, disks: disks, settings: AgreedSettings(parsing: settings),
      days: days, layoutCluster: take("layout"), takesBack: take("take-back") == "yes",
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
