import KVCore
import KVFollow
import KVHTTP
import KVLinux
import KVS3
import TestSupport
import Testing

/// A cluster's settings, which are read and changed as a follower does it through S3.
private struct ModelBucket {
  let bucket = S3BucketRules(of: "bbb")
  var stored = SharedSettings()

  func read(isInForce: Bool = false) throws -> BucketSettings {
    var settings = BucketSettings(of: "bbb", isInForce: isInForce)
    let documents: [(BucketSettings.Kind, [UInt8]?)] = [
      (.lifecycle, try? bucket.lifecycleDocument(stored)), (.cors, try? bucket.corsDocument(stored)),
      (.policy, try? bucket.policyDocument(stored)),
    ]
    for case (let kind, let text?) in documents { try settings.add(kind, text, try? XMLDocument.parse(text)) }
    return settings
  }

  mutating func set(_ effect: PrefixRule.Effect, for prefix: String) { stored.set(effect, for: Array(prefix.utf8)) }

  mutating func apply(_ change: SettingsUpkeep.Change) throws {
    switch change {
    case .put(.policy, let text):
      bucket.setPolicy(try S3BucketPolicy(text, for: bucket, present: stored.rules), in: &stored)
    case .put(.lifecycle, let text):
      try bucket.setLifecycle(S3Lifecycle(XMLDocument.parse(text), for: bucket), in: &stored)
    case .put(.cors, let text): try bucket.setCORS(S3CORS(XMLDocument.parse(text), for: bucket), in: &stored)
    case .delete(.lifecycle): try bucket.setLifecycle(nil, in: &stored)
    case .delete(.policy): bucket.setPolicy(nil, in: &stored)
    case .close(let prefix): _ = stored.remove([.publicAccess], of: prefix, keepsACL: true)
    default: Issue.record("unexpected change: \(change)")
    }
  }

  /// Copies all settings, and returns the lines that count as copied.
  @discardableResult
  mutating func copy(_ source: ModelBucket) throws -> Set<String> {
    let settings = try source.read()
    for (kind, setting) in settings.settings {
      for rule in setting.prerequisites { stored.set(rule.effect, for: rule.prefix) }
      try apply(.put(kind, document: setting.document))
    }
    return Set(settings.lines())
  }

  mutating func follow(_ source: ModelBucket, copied: Set<String>) throws {
    for change in SettingsUpkeep(source: try source.read(), target: try read(isInForce: true), copied: copied).changes {
      try apply(change)
    }
  }

  /// The sample requests that need no access key.
  var publicRequests: Set<String> {
    var allowed: Set<String> = []
    for ofVersions in [false, true] {
      let grants = stored.publicGrants(ofVersions: ofVersions)
      for key in ["x", "x.jpg", "a/x", "a/x.jpg", "a/s/x", "a/s/x.jpg", "b/x"] {
        for permission in PublicAccess.grantablePermissions
        where grants.permit(RequiredPermission(permission, keyOrPrefix: Array("bbb/\(key)".utf8))) {
          allowed.insert("\(permission) \(key) \(ofVersions)")
        }
      }
    }
    return allowed
  }

  /// Creates a bucket with a policy of those statements. It has none if kvnode refuses that policy.
  init(policy statements: [String] = []) {
    let text = Array(#"{"Statement":[\#(statements.joined(separator: ","))]}"#.utf8)
    if !statements.isEmpty { bucket.setPolicy(try? S3BucketPolicy(text, for: bucket), in: &stored) }
  }
}

@Suite struct SettingsUpkeepTests {
  private static func statement(_ effect: String, _ action: String, _ keys: String) -> String {
    #"{"Effect":"\#(effect)","Principal":"*","Action":"s3:\#(action)","Resource":"arn:aws:s3:::bbb/\#(keys)"}"#
  }

  private func randomStatement(_ random: inout SeededGenerator) -> String {
    let action = ["GetObject", "GetObject", "GetObjectVersion", "PutObject"][Int.random(in: 0..<4, using: &random)]
    let keys = ["*", "a/*", "a/s/*", "b/*", "*.jpg"][Int.random(in: 0..<5, using: &random)]
    return Self.statement(random.once(in: 4) ? "Deny" : "Allow", action, keys)
  }

  /// Returns a source before and after a change of its policy.
  private func randomSources(_ random: inout SeededGenerator) -> (earlier: ModelBucket, later: ModelBucket) {
    let earlier = (0..<Int.random(in: 1...4, using: &random)).map { _ in randomStatement(&random) }
    let added = (0..<Int.random(in: 0...2, using: &random)).map { _ in randomStatement(&random) }
    return (ModelBucket(policy: earlier), ModelBucket(policy: earlier.filter { _ in !random.once(in: 3) } + added))
  }

  @Test(arguments: 0..<300 as Range<UInt64>)
  func noChangeWidensAccessOrRemovesARuleThatWasNotCopied(seed: UInt64) throws {
    var (random, target) = (SeededGenerator(seed: seed), ModelBucket())
    let (earlier, later) = randomSources(&random)
    let copied = try target.copy(earlier)
    let own = PrefixRule(prefix: Array("bbb/a/x".utf8), .publicAccess(PublicAccess([.read])))
    let hasOwnRule = random.once(in: 3)
    if hasOwnRule { target.stored.set(own.effect, for: own.prefix) }
    if random.once(in: 4) { target.bucket.setACL(.publicRead, in: &target.stored) }
    if random.once(in: 4) { target.set(.publicAccess(PublicAccess([.read])), for: "") }
    let (acl, present) = (target.bucket.acl(in: target.stored), try target.read(isInForce: true))
    for change in SettingsUpkeep(source: try later.read(), target: present, copied: copied).changes {
      let before = target.publicRequests
      try target.apply(change)
      #expect(target.publicRequests.isSubset(of: before))
    }
    #expect(target.stored.rules.contains(own) == hasOwnRule)
    #expect(target.bucket.acl(in: target.stored) == acl)
  }

  @Test(arguments: 0..<300 as Range<UInt64>)
  func aCopiedPolicyEndsUpNoWiderThanThatOfTheSource(seed: UInt64) throws {
    var (random, target) = (SeededGenerator(seed: seed), ModelBucket())
    let (earlier, later) = randomSources(&random)
    let copied = try target.copy(earlier)
    #expect(SettingsUpkeep(source: try earlier.read(), target: try target.read(), copied: copied).changes.isEmpty)
    try target.follow(later, copied: copied)
    #expect(target.publicRequests.isSubset(of: later.publicRequests))
  }

  @Test func nothingIsRemovedIfItWasNotCopiedOrCannotBeRead() throws {
    var target = ModelBucket(policy: [Self.statement("Allow", "GetObject", "*")])
    target.set(.expiry(Expiry(.after(seconds: 86_400))), for: "bbb/")
    let present = try target.read()
    let copied = Set(present.lines())
    var source = BucketSettings(of: "bbb")
    #expect(SettingsUpkeep(source: source, target: present, copied: []).changes.isEmpty)
    #expect(
      SettingsUpkeep(source: source, target: present, copied: copied).changes
        == [.delete(.policy), .delete(.lifecycle)])
    // Neither response is the setting that was asked for.
    for kind in [BucketSettings.Kind.lifecycle, .policy] { try source.add(kind, Array("Bad Gateway".utf8), nil) }
    #expect(SettingsUpkeep(source: source, target: present, copied: copied).changes.isEmpty)
    #expect(source.differences(at: present).map { $0.hasPrefix("differs: cannot be read") } == [true, true])
  }

  @Test func theRemovalOfACopiedPolicyLeavesACannedACL() throws {
    var target = ModelBucket()
    target.bucket.setACL(.publicRead, in: &target.stored)
    let own = target.stored.rules
    let copied = try target.copy(ModelBucket(policy: [Self.statement("Allow", "GetObject", "*")]))
    try target.follow(ModelBucket(), copied: copied)
    #expect(target.stored.rules == own)
  }

  @Test func aDenialThatRestrictsOnlyACannedACLDoesNotHideTheCopiedRules() throws {
    let (upload, denial) = (Self.statement("Allow", "PutObject", "b/*"), Self.statement("Deny", "GetObject", "a/*"))
    var target = ModelBucket()
    let copied = try target.copy(ModelBucket(policy: [Self.statement("Allow", "GetObject", "*"), upload, denial]))
    target.bucket.setACL(.publicRead, in: &target.stored)
    try target.follow(ModelBucket(policy: [upload]), copied: copied)
    #expect(target.publicRequests.isSuperset(of: ["read x false", "write b/x false"]))
    try target.follow(ModelBucket(), copied: copied)
    #expect(target.publicRequests.isDisjoint(with: ["read a/x false", "write b/x false"]))
  }

  @Test func onlyCopiedRulesThatOpenTheFollowedPrefixDependOnThePolicyOfTheSource() throws {
    var target = ModelBucket()
    let copied = try target.copy(ModelBucket(policy: [Self.statement("Allow", "GetObject", "a/*")]))
    target.set(.publicAccess(PublicAccess([.read])), for: "bbb/own/")
    func prefixes(_ followed: String, _ copied: Set<String>?) throws -> [String] {
      try target.read().copiedPublicPrefixes(overlapping: Array(followed.utf8), copied: copied)
        .map(PrintableText.escape)
    }
    #expect(try prefixes("bbb/", copied) == ["bbb/a/"])
    #expect(try prefixes("bbb/a/s/", copied) == ["bbb/a/"])
    #expect(try prefixes("bbb/own/", copied) == [])
    #expect(try prefixes("bbb/", nil) == ["bbb/a/", "bbb/own/"])
  }

  @Test func onlyTheExpiryThatTheSourceHasDroppedIsRemovedAndNoneIsAdded() throws {
    let expiry = PrefixRule.Effect.expiry(Expiry(.after(seconds: 7200)))
    var (source, target) = (ModelBucket(), ModelBucket())
    for prefix in ["bbb/dropped/", "bbb/kept/"] { source.set(expiry, for: prefix) }
    let copied = try target.copy(source)
    target.set(expiry, for: "bbb/own/")
    _ = source.stored.remove([.expiry], of: Array("bbb/dropped/".utf8))
    source.set(expiry, for: "bbb/new/")
    try target.follow(source, copied: copied)
    #expect(target.stored.rules == ["bbb/kept/", "bbb/own/"].map { PrefixRule(prefix: Array($0.utf8), expiry) })
    #expect(
      try source.read().differences(at: target.read()) == [
        "differs: only here: lifecycle: bbb/own/ expires after 2h",
        "differs: only at the source: lifecycle: bbb/new/ expires after 2h",
      ])
  }

  @Test(arguments: [("Enabled", "Suspended", 1), ("Suspended", "Enabled", 0), ("Enabled", "Enabled", 0)])
  func versioningIsEnabledAgainButNeverSuspended(source: String, target: String, changeCount: Int) throws {
    let both = try [source, target].map { status in
      let text = Array("<VersioningConfiguration><Status>\(status)</Status></VersioningConfiguration>".utf8)
      var settings = BucketSettings(of: "bbb")
      try settings.add(.versioning, text, try XMLDocument.parse(text))
      return settings
    }
    let change = SettingsUpkeep.Change.put(.versioning, document: try #require(both[0].settings[.versioning]).document)
    let upkeep = SettingsUpkeep(source: both[0], target: both[1], copied: [])
    #expect(upkeep.changes == Array(repeating: change, count: changeCount))
  }

  @Test(arguments: [1, 90, 5400, 86_400, 90_000], ["", "logs/", "a b:%41/é", "\u{1}/"])
  func rulesOfKvctlAreCopiedExactly(seconds: Int, prefix: String) throws {
    var (source, target) = (ModelBucket(), ModelBucket())
    source.set(.expiry(Expiry(.after(seconds: seconds))), for: "bbb/\(prefix)")
    source.set(.origins(try AllowedOrigins(parsing: "https://a.example")), for: "bbb/\(prefix)")
    try target.copy(source)
    #expect(target.stored.rules.count == 2 && source.stored.rules.allSatisfy(target.stored.rules.contains))
    #expect(try source.read().losses.isEmpty)
    #expect(try source.read().differences(at: target.read()).isEmpty)
  }

  /// The ID of such a rule has only a hash of its prefix. A lifecycle also shows the prefix itself, but CORS does not.
  @Test func anOriginsRuleWithAVeryLongPrefixIsNamedInsteadOfWidened() throws {
    var (source, target) = (ModelBucket(), ModelBucket())
    let prefix = "bbb/\(String(repeating: "p", count: 400))"
    source.set(.expiry(Expiry(.after(seconds: 5400))), for: prefix)
    let exact = source.stored.rules
    source.set(.origins(try AllowedOrigins(parsing: "*")), for: prefix)
    try target.copy(source)
    #expect(target.stored.rules == exact)
    #expect(try source.read().losses.count == 1)
  }
}
