import KVCore
import KVHTTP
import KVS3

/// The settings of a bucket in an S3 store, reduced to those that kvnode supports.
package struct BucketSettings: Sendable {
  /// The kinds of settings, in the order in which they must be applied. The raw values are their names in S3 queries.
  package enum Kind: String, CaseIterable, Sendable {
    case versioning
    case locks = "object-lock"
    case lifecycle, cors, policy, tagging

    /// Whether versions would be lost without this setting.
    package var isAboutVersions: Bool { self == .versioning || self == .locks }

    package var displayName: String {
      switch self {
      case .versioning, .lifecycle, .policy: rawValue
      case .locks: "Object Lock"
      case .cors: "CORS"
      case .tagging: "tags"
      }
    }
  }

  /// One setting of a bucket, in a form that can be applied and compared.
  package struct Setting: Sendable {
    /// The request body that applies the setting to this cluster.
    package let document: [UInt8]
    /// The setting's effects, as text that is safe for a terminal. These are compared instead of the documents, because
    /// two stores format the same setting differently.
    package let effects: [String]
    /// The rules that a lifecycle, a CORS configuration or a policy stands for.
    var rules: [PrefixRule] = []
    /// The elements of a lifecycle or a CORS configuration.
    var entries: [Entry] = []

    /// The rules of `kvctl rule set` that must exist before the document is applied. S3's documents cannot express
    /// their time spans and prefixes, and only refer to them by an ID.
    package var prerequisites: [PrefixRule] { entries.compactMap(\.prerequisite) }
  }

  /// One element of a lifecycle or a CORS configuration.
  struct Entry: Sendable {
    let element: XMLElement
    let rules: [PrefixRule]
    var prerequisite: PrefixRule?
  }

  package private(set) var settings: [Kind: Setting] = [:]
  /// The bucket's versioning; nil if it has never been enabled.
  package private(set) var versioning: BucketVersioning?
  /// The settings that cannot be copied to kvnode, each with the reason.
  package private(set) var losses: [String] = []
  /// The kinds that could not be read. Their absence from `settings` proves nothing.
  package var unknownKinds: Set<Kind> = []
  /// Whether the bucket's policy lets clients without an access key change values.
  package private(set) var allowsPublicWrites = false
  private let bucket: S3BucketRules
  /// The public rules outside the policy that its denials are assumed to restrict.
  private let assumedRules: [PrefixRule]

  /// `isInForce` is true for this cluster's own settings. Their policy is read even if it has a denial that restricts
  /// only a canned ACL, or nothing any more, for which a new policy would be refused.
  package init(of bucket: String, isInForce: Bool = false) {
    let rules = S3BucketRules(of: bucket)
    var everything = PublicAccess(PublicAccess.grantablePermissions, isFromCannedACL: true)
    everything.appliesToOldVersions = true
    self.bucket = rules
    assumedRules = isInForce ? [PrefixRule(prefix: rules.prefix, .publicAccess(everything))] : []
  }

  /// Adds a setting from the body of the response to its GET. Kinds must be added in their declared order. `root` is
  /// nil if the body is not XML.
  package mutating func add(_ kind: Kind, _ text: [UInt8], _ root: XMLElement?) throws(UnreadableResponse) {
    do throws(S3Error) {
      guard let root else {
        guard kind == .policy else { throw S3Error(.malformedXML, "it is not XML") }
        let rules = try S3BucketPolicy(text, for: bucket, present: assumedRules).rules
        allowsPublicWrites = rules.contains { $0.publicAccess?.permissions.isSubset(of: [.read, .list]) == false }
        return set(kind, text, rules)
      }
      switch kind {
      case .versioning: try addVersioning(root)
      case .locks: try addLocks(root)
      case .lifecycle: try addLifecycle(root)
      case .cors: try addCORS(root)
      case .tagging: set(kind, text, effects: try S3Tags(root, of: .bucket).tags.map { "\($0.key)=\($0.value)" })
      // A store that does not support policies may respond with the bucket's listing.
      case .policy: unknownKinds.insert(kind)
      }
    } catch {
      guard !kind.isAboutVersions else { throw UnreadableResponse(Self.sanitized(error.message)) }
      recordNotCopied("its \(kind.displayName): \(error.message)")
      // A policy that kvnode cannot express opens nothing here, so the bucket counts as closed.
      let isPolicy = kind == .policy && text.first { $0 > HTTPByte.space } == UInt8(ascii: "{")
      if !isPolicy { unknownKinds.insert(kind) }
    }
  }

  /// Records a setting that is never copied as a loss, if it is in use. `name` is its name in S3 queries.
  package mutating func recordUnsupportedSetting(_ name: String, _ root: XMLElement) {
    switch name {
    case "acl":
      let grantees = root["AccessControlList"]?.all("Grant").compactMap { $0["Grantee"]?["URI"]?.trimmedText } ?? []
      if grantees.contains(where: { $0.hasSuffix("/AllUsers") }) {
        recordNotCopied("its public ACL (kvctl rule set PREFIX --public)")
      }
    default:
      if root.name.hasSuffix("Configuration"), !root.children.isEmpty {
        recordNotCopied("its \(name): kvnode has none")
      }
    }
  }

  /// Drops the policy, because it has or may have no effect at the source.
  package mutating func dropPolicy(because reason: String) {
    settings[.policy] = nil
    recordNotCopied("its policy, \(reason)")
  }

  /// Removes the default retention, but keeps Object Lock enabled.
  package mutating func dropDefaultRetention() {
    guard settings[.locks] != nil else { return }
    let document = "<ObjectLockConfiguration><ObjectLockEnabled>Enabled</ObjectLockEnabled></ObjectLockConfiguration>"
    set(.locks, Array(document.utf8), effects: ["enabled"])
  }

  /// Records a setting that is not copied.
  package mutating func recordNotCopied(_ what: String) { losses.append(Self.sanitized(what)) }

  private mutating func addVersioning(_ root: XMLElement) throws(S3Error) {
    var plain = root
    plain.children = root.all("Status").filter { !$0.trimmedText.isEmpty }
    if root["ExcludedPrefixes"] != nil {
      recordNotCopied("the prefixes that its versioning excludes: here they get versions too")
    }
    versioning = try S3VersioningChange(versioning: plain).applied(to: nil)
    guard let versioning else { return }
    set(.versioning, XMLWriter.document(plain), effects: [versioning.isEnabled ? "enabled" : "suspended"])
  }

  private mutating func addLocks(_ root: XMLElement) throws(S3Error) {
    guard root["ObjectLockEnabled"]?.trimmedText == "Enabled" else { return }
    versioning = try S3VersioningChange(locks: root).applied(to: versioning)
    let standard = versioning?.defaultRetention.map { ", by default \($0.mode) for \(Counted($0.days, "day"))" }
    set(.locks, XMLWriter.document(root), effects: ["enabled\(standard ?? "")"])
  }

  /// Adds the supported lifecycle rules. Rules can be dropped individually, since omitting one only keeps more data.
  private mutating func addLifecycle(_ root: XMLElement) throws(S3Error) {
    _ = try S3Lifecycle(XMLElement(name: root.name), for: bucket)
    var possible: [Entry] = []
    for var rule in root.all("Rule") {
      let (name, actionCount) = (rule["ID"]?.text ?? "", rule.children.count)
      rule.children.removeAll { $0.name.hasSuffix("Transition") }
      let hasTransitions = rule.children.count < actionCount
      if hasTransitions { recordNotCopied("the transitions of the lifecycle rule '\(name)': kvnode has no tiers") }
      do throws(S3Error) {
        let shown = try S3Lifecycle(XMLElement(name: root.name, children: [rule]), for: bucket).rules
        possible.append(lifecycleEntry(rule, shown))
      } catch {
        let hasOtherAction = rule.children.contains { !["ID", "Status", "Filter", "Prefix"].contains($0.name) }
        if hasOtherAction || !hasTransitions { recordNotCopied("the lifecycle rule '\(name)': \(error.message)") }
      }
    }
    _ = try S3Lifecycle(XMLElement(name: root.name, children: possible.map(\.element)), for: bucket)
    set(.lifecycle, root.name, possible)
  }

  private func lifecycleEntry(_ element: XMLElement, _ shown: [PrefixRule]) -> Entry {
    if let exact = shown.first.flatMap(bucket.exactExpiryRule) {
      let plain = PrefixRule(prefix: exact.prefix, .expiry(Expiry(exact.expiry?.moment)))
      return Entry(element: element, rules: [exact], prerequisite: plain)
    }
    var element = element
    // Any other ID of kvctl adds nothing to what the element says, and this cluster would refuse it.
    element.children.removeAll { $0.name == "ID" && $0.text.hasPrefix(S3BucketRules.kvctlIDPrefix) }
    let rules = shown.map { rule in
      // A rule without any time stands for ExpiredObjectDeleteMarker.
      guard var expiry = rule.expiry, expiry.moment == nil, expiry.uploadSeconds == nil, !expiry.isAboutVersions else {
        return rule
      }
      expiry.removesLoneMarkers = true
      return PrefixRule(prefix: rule.prefix, .expiry(expiry))
    }
    return Entry(element: element, rules: rules)
  }

  private mutating func addCORS(_ root: XMLElement) throws(S3Error) {
    var possible: [Entry] = []
    for (element, rule) in zip(root.children, try S3CORS(root, for: bucket).rules) {
      guard let id = rule.name, id.hasPrefix(S3BucketRules.kvctlIDPrefix) else {
        possible.append(Entry(element: element, rules: [rule]))
        continue
      }
      guard let exact = bucket.exactOriginsRule(behind: rule) else {
        recordNotCopied("the CORS rule '\(id)': S3 does not show its whole prefix")
        continue
      }
      possible.append(Entry(element: element, rules: [exact], prerequisite: exact))
    }
    set(.cors, root.name, possible)
  }

  private mutating func set(_ kind: Kind, _ rootName: String, _ entries: [Entry]) {
    let root = XMLElement(name: rootName, children: entries.map(\.element))
    set(kind, XMLWriter.document(root), entries.flatMap(\.rules))
    settings[kind]?.entries = entries
  }

  private mutating func set(_ kind: Kind, _ document: [UInt8], _ rules: [PrefixRule]) {
    set(kind, document, effects: rules.map(Self.effect).sorted())
    settings[kind]?.rules = rules
  }

  /// Returns a rule's line in `Setting.effects`.
  static func effect(of rule: PrefixRule) -> String { sanitized("\(PrintableText.escape(rule.prefix)) \(rule.text)") }

  private mutating func set(_ kind: Kind, _ document: [UInt8], effects: [String]) {
    settings[kind] = effects.isEmpty ? nil : Setting(document: document, effects: effects.map(Self.sanitized))
  }

  private static func sanitized(_ text: String) -> String { PrintableText.sanitize(text.utf8) }

  /// Returns the kinds to set at the target, and those that differ but are left alone. A bucket that is in use gets
  /// only the settings that its versions need, because its administrator may have removed an expiry or public access on
  /// purpose.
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
