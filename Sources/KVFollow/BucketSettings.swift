import KVCore
import KVHTTP
import KVS3

/// What a store has set for a bucket, as far as kvnode can have the same.
package struct BucketSettings: Sendable {
  /// The settings under their names in queries, in the order in which they can be made.
  package enum Kind: String, CaseIterable, Sendable {
    case versioning
    case locks = "object-lock"
    case lifecycle, cors, policy, tagging

    /// Whether versions would be lost without it.
    package var isAboutVersions: Bool { self == .versioning || self == .locks }

    package var words: String {
      switch self {
      case .versioning, .lifecycle, .policy: rawValue
      case .locks: "Object Lock"
      case .cors: "CORS"
      case .tagging: "tags"
      }
    }
  }

  package struct Setting: Sendable {
    /// What makes it here.
    package let document: [UInt8]
    /// What it does, in words that are safe for a terminal. Two stores write the same setting differently.
    package let effects: [String]
  }

  package private(set) var settings: [Kind: Setting] = [:]
  /// Nil if the bucket has never had versioning.
  package private(set) var versioning: BucketVersioning?
  /// What kvnode cannot have, each with the reason.
  package private(set) var losses: [String] = []
  /// Whether its policy lets clients without an access key change values.
  package private(set) var letsAllWrite = false
  private let bucket: S3BucketRules

  package init(of bucket: String) { self.bucket = S3BucketRules(of: bucket) }

  /// Takes the answer to the GET of a setting; the kinds come in their order. `root` is nil if it is not XML.
  package mutating func add(_ kind: Kind, _ text: [UInt8], _ root: XMLElement?) throws(UnreadableAnswer) {
    do throws(S3Error) {
      guard let root else {
        guard kind == .policy else { throw S3Error(.malformedXML, "it is not XML") }
        let rules = try S3BucketPolicy(text, for: bucket).rules
        letsAllWrite = rules.contains { $0.publicAccess?.permissions.isSubset(of: [.read, .list]) == false }
        return set(kind, text, rules)
      }
      switch kind {
      case .versioning: try addVersioning(root)
      case .locks: try addLocks(root)
      case .lifecycle: try addLifecycle(root)
      case .cors: set(kind, text, try S3CORS(root, for: bucket).rules)
      case .tagging: set(kind, text, effects: try S3Tags(root, of: .bucket).tags.map { "\($0.key)=\($0.value)" })
      // A store that has no policies may answer with the bucket's listing.
      case .policy: break
      }
    } catch {
      guard !kind.isAboutVersions else { throw UnreadableAnswer(Self.shown(error.message)) }
      lose("its \(kind.words): \(error.message)")
    }
  }

  /// Takes a setting that is never copied, by its name in queries.
  package mutating func noteOther(_ name: String, _ root: XMLElement) {
    switch name {
    case "acl":
      let grantees = root["AccessControlList"]?.all("Grant").compactMap { $0["Grantee"]?["URI"]?.word } ?? []
      if grantees.contains(where: { $0.hasSuffix("/AllUsers") }) { lose("its public ACL (kvctl rule set --public)") }
    default: if root.name.hasSuffix("Configuration"), !root.children.isEmpty { lose("its \(name): kvnode has none") }
    }
  }

  /// Leaves out a policy that has no effect at the source, or may have none.
  package mutating func losePolicy(because reason: String) {
    settings[.policy] = nil
    lose("its policy, \(reason)")
  }

  /// Leaves Object Lock without its default retention.
  package mutating func dropDefaultRetention() {
    guard settings[.locks] != nil else { return }
    let document = "<ObjectLockConfiguration><ObjectLockEnabled>Enabled</ObjectLockEnabled></ObjectLockConfiguration>"
    set(.locks, Array(document.utf8), effects: ["enabled"])
  }

  /// Notes something that stays behind.
  package mutating func lose(_ what: String) { losses.append(Self.shown(what)) }

  private mutating func addVersioning(_ root: XMLElement) throws(S3Error) {
    var plain = root
    plain.children = root.all("Status").filter { !$0.word.isEmpty }
    if root["ExcludedPrefixes"] != nil { lose("the prefixes that its versioning excludes: here they get versions too") }
    versioning = try S3VersioningChange(versioning: plain).applied(to: nil)
    guard let versioning else { return }
    set(.versioning, XMLWriter.document(plain), effects: [versioning.isEnabled ? "enabled" : "suspended"])
  }

  private mutating func addLocks(_ root: XMLElement) throws(S3Error) {
    guard root["ObjectLockEnabled"]?.word == "Enabled" else { return }
    versioning = try S3VersioningChange(locks: root).applied(to: versioning)
    let standard = versioning?.defaultRetention.map { ", by default \($0.mode) for \(Counted($0.days, "day"))" }
    set(.locks, XMLWriter.document(root), effects: ["enabled\(standard ?? "")"])
  }

  /// Rule by rule, since a rule that is left out only keeps more.
  private mutating func addLifecycle(_ root: XMLElement) throws(S3Error) {
    var possible: [XMLElement] = []
    for var rule in root.all("Rule") {
      let (name, actionCount) = (rule["ID"]?.text ?? "", rule.children.count)
      rule.children.removeAll { $0.name.hasSuffix("Transition") }
      let hasTransitions = rule.children.count < actionCount
      if hasTransitions { lose("the transitions of the lifecycle rule '\(name)': kvnode has no tiers") }
      do throws(S3Error) {
        _ = try S3Lifecycle(XMLElement(name: root.name, children: [rule]), for: bucket)
        possible.append(rule)
      } catch {
        let hasOtherAction = rule.children.contains { !["ID", "Status", "Filter", "Prefix"].contains($0.name) }
        if hasOtherAction || !hasTransitions { lose("the lifecycle rule '\(name)': \(error.message)") }
      }
    }
    let document = XMLElement(name: root.name, children: possible)
    let rules = try S3Lifecycle(document, for: bucket).rules.map { rule in
      // One without any time stands for ExpiredObjectDeleteMarker.
      guard var expiry = rule.expiry, expiry.moment == nil, expiry.uploadSeconds == nil, !expiry.isAboutVersions else {
        return rule
      }
      expiry.removesLoneMarkers = true
      return PrefixRule(prefix: rule.prefix, .expiry(expiry))
    }
    set(.lifecycle, XMLWriter.document(document), rules)
  }

  private mutating func set(_ kind: Kind, _ document: [UInt8], _ rules: [PrefixRule]) {
    set(kind, document, effects: rules.map { "\(PrintableText.escape($0.prefix)) \($0.text)" }.sorted())
  }

  private mutating func set(_ kind: Kind, _ document: [UInt8], effects: [String]) {
    settings[kind] = effects.isEmpty ? nil : Setting(document: document, effects: effects.map(Self.shown))
  }

  private static func shown(_ text: String) -> String { PrintableText.sanitize(text.utf8) }

  /// The kinds to be set at the target, and those that differ and stay. A bucket that is in use gets only what its versions need: its
  /// administrator may have removed an expiry or public access on purpose.
  package func plan(for target: BucketSettings, isEmpty: Bool) -> (made: [Kind], differing: [Kind]) {
    let differing = Kind.allCases.filter {
      settings[$0] != nil && settings[$0]?.effects != target.settings[$0]?.effects
    }
    let made = differing.filter { kind in
      let letsLocks = kind == .versioning && settings[.locks] != nil
      return letsLocks || target.settings[kind] == nil && (isEmpty || kind.isAboutVersions)
    }
    return (made, differing.filter { !made.contains($0) })
  }
}
