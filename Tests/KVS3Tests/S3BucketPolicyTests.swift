import KVCore
import KVLinux
import KVS3
import TestSupport
import Testing

struct S3BucketPolicyTests {
  private let bucket = S3BucketRules(of: "bbb")

  private static func allow(_ action: String, _ resource: String, if condition: String = "{}") -> String {
    #"{"Effect":"Allow","Principal":"*","Action":"\#(action)","Resource":"arn:aws:s3:::\#(resource)","Condition":\#(condition)}"#
  }

  private static func deny(_ action: String, _ resource: String) -> String {
    allow(action, resource).replacing("Allow", with: "Deny")
  }

  private static let reading = allow("s3:GetObject", "bbb/*")

  private func policy(_ statements: String...) throws -> S3BucketPolicy {
    let text = #"{"Version": "2012-10-17", "Statement": [\#(statements.joined(separator: ","))]}"#
    return try S3BucketPolicy(Array(text.utf8), for: bucket)
  }

  private static func rule(_ prefix: String, _ permissions: Set<Permission>) -> PrefixRule {
    PrefixRule(prefix: Array(prefix.utf8), .publicAccess(PublicAccess(permissions)))
  }

  @Test(
    arguments: [
      (reading, "bbb/", .read), (allow("S3:putobject", "bbb/in*"), "bbb/in", .write),
      (allow("s3:DeleteObject", "bbb/${*}${$}/*"), "bbb/*$/", .delete), (allow("s3:ListBucket", "bbb"), "bbb/", .list),
      (allow("s3:ListBucket", "bbb", if: #"{"StringLike":{"s3:prefix":"a/*"}}"#), "bbb/a/", .list),
      (allow("s3:ListBucket", "bbb", if: #"{"StringEquals":{"s3:prefix":["a*"]}}"#), "bbb/a*", .list),
      (allow("s3:PutObject", "bbb/*", if: #"{"Null":{"s3:if-none-match":false}}"#), "bbb/", .create),
    ] as [(String, String, Permission)])
  func aStatementOpensWhatItSays(statement: String, prefix: String, permission: Permission) throws {
    #expect(try policy(statement).rules == [Self.rule(prefix, [permission])])
  }

  /// What the policy means after it was stored, and after it was shown without its text.
  private func grants(_ policy: S3BucketPolicy, ofVersions: Bool = false) throws -> Grants {
    var (settings, writer) = (SharedSettings(), ByteWriter())
    settings.replaceRules(where: { _ in false }, by: policy.rules)
    settings.write(to: &writer)
    var reader = ByteReader(writer.bytes)
    #expect(try SharedSettings(reading: &reader) == settings)
    #expect(
      try S3BucketPolicy(bucket.policyDocument(settings), for: bucket, present: settings.rules).rules == policy.rules)
    return settings.publicGrants(ofVersions: ofVersions)
  }

  @Test(
    arguments: [
      ("bbb/one.txt", ["one.txt"], ["one.txt2", "one.tx"]), ("bbb/*.jpg", [".jpg", "a/b.jpg"], ["a.jpg/b"]),
      ("bbb/*/pictures/*", ["a/pictures/", "a/b/pictures/c"], ["pictures/a"]),
      ("bbb/files/**", ["files/a/b"], ["files"]),
      ("bbb/a?/*", ["ab/c", "aä/"], ["a/c", "abc/"]), ("bbb*", ["a"], []), ("bbb/*${*}", ["a*"], ["a"]),
    ] as [(String, [String], [String])])
  func aResourceOpensTheKeysThatFitIt(resource: String, open: [String], closed: [String]) throws {
    let grants = try grants(policy(Self.allow("s3:GetObject", resource)))
    #expect(
      (open + closed).filter { grants.permit(RequiredPermission(.read, keyOrPrefix: Array("bbb/\($0)".utf8))) } == open)
  }

  @Test(arguments: ["s3:GetObject", "s3:Get*", "s3:*"])
  func aDenyCarvesOutOfValuesAndVersions(action: String) throws {
    let policy = try policy(
      Self.reading, Self.allow("s3:GetObjectVersion", "bbb/*"), Self.deny(action, "bbb/*/secret/*"))
    for grants in [try grants(policy), try grants(policy, ofVersions: true)] {
      #expect(
        ["a/b", "a/secret/b"].map { grants.permit(RequiredPermission(.read, keyOrPrefix: Array("bbb/\($0)".utf8))) }
          == [
            true, false,
          ])
    }
  }

  @Test(arguments: ["bbb", "bbb/other/*"])
  func aShownDenyThatTakesNothingOutCanBePutBackButNotSetAnew(resource: String) throws {
    let denial = Self.deny("s3:*", "bbb/pub/secret/*").replacing(
      #""arn:aws:s3:::bbb/pub/secret/*""#, with: #"["arn:aws:s3:::bbb/pub/secret/*","arn:aws:s3:::\#(resource)"]"#)
    let rules = try policy(Self.allow("s3:GetObject", "bbb/pub/*"), denial).rules
    var settings = SharedSettings()
    settings.replaceRules(where: { _ in false }, by: rules)
    let shown = try bucket.policyDocument(settings)
    #expect(try S3BucketPolicy(shown, for: bucket, present: rules).rules == rules)
    #expect(throws: S3Error.self) { try S3BucketPolicy(shown, for: bucket) }
  }

  @Test func aDenyMayTakeFromTheACLButNotFromThePolicyThatItReplaces() throws {
    let text = Array(#"{"Statement":[\#(Self.reading),\#(Self.deny("s3:ListBucket", "bbb"))]}"#.utf8)
    var settings = SharedSettings()
    bucket.setPolicy(try policy(Self.allow("s3:ListBucket", "bbb")), in: &settings)
    S3BucketRules(of: "other").setACL(.publicRead, in: &settings)
    #expect(throws: S3Error.self) { try S3BucketPolicy(text, for: bucket, present: settings.rules) }
    bucket.setACL(.publicRead, in: &settings)
    bucket.setPolicy(try S3BucketPolicy(text, for: bucket, present: settings.rules), in: &settings)
    let grants = settings.publicGrants(ofVersions: false)
    #expect([.read, .list].map { grants.permit(RequiredPermission($0, keyOrPrefix: bucket.prefix)) } == [true, false])
  }

  @Test func aDenyOutlastsTheACLAndTheRemovalOfOtherRules() throws {
    let text = Array(#"{"Statement":\#(Self.deny("s3:*", "bbb/secret/*"))}"#.utf8)
    var settings = SharedSettings()
    bucket.setACL(.publicRead, in: &settings)
    let policy = try S3BucketPolicy(text, for: bucket, present: settings.rules)
    bucket.setPolicy(policy, in: &settings)
    bucket.setACL(.private, in: &settings)
    for (effect, prefix) in [
      (PrefixRule.Effect.keep(seconds: 1), "bbb/"), (.publicAccess(PublicAccess([.read])), "tmp/"),
    ] {
      settings.set(effect, for: Array(prefix.utf8))
      _ = settings.remove(PrefixRule.Kind.removable, of: Array(prefix.utf8))
    }
    #expect(settings.rules == policy.rules)
    #expect(try S3BucketPolicy(text, for: bucket, present: settings.rules) == policy)
  }

  @Test func aDenyOfVersionsThatAreNotPublicIsRefused() {
    #expect(throws: S3Error.self) { try policy(Self.reading, Self.deny("s3:GetObjectVersion", "bbb/a")) }
  }

  @Test func aDenyOfPutObjectIsAboutCreatingToo() throws {
    let policy = try policy(Self.allow("s3:PutObject", "bbb/*"), Self.deny("s3:PutObject", "bbb/locked/*"))
    #expect(
      [Permission.read, .create, .write].map { policy.deniesAny(of: Grants([Grant([$0])])) } == [false, true, true])
  }

  @Test func onlyTheActionsAboutVersionsOpenThem() throws {
    let (need, versions) = (
      RequiredPermission(.read, keyOrPrefix: Array("bbb/a".utf8)), Self.allow("s3:GetObjectVersion", "bbb/*")
    )
    #expect(try !grants(policy(Self.reading), ofVersions: true).permit(need))
    #expect(try grants(policy(Self.reading, versions), ofVersions: true).permit(need))
    let denied = try policy(Self.reading, versions, Self.deny("s3:GetObjectVersion", "bbb/a"))
    #expect(try grants(denied).permit(need) && !grants(denied, ofVersions: true).permit(need))
  }

  @Test func aDenialGoesOnlyWithTheLastRuleThatItTakesFrom() throws {
    var settings = SharedSettings()
    bucket.setPolicy(
      try policy(Self.allow("s3:GetObject", "bbb/pub/*"), Self.deny("s3:GetObject", "bbb/*.key")), in: &settings)
    settings.set(.keep(seconds: 1), for: bucket.prefix)
    _ = settings.remove(PrefixRule.Kind.removable, of: bucket.prefix)
    #expect(settings.rules.map(\.kind) == [.publicAccess, .denial])
    _ = settings.remove([.publicAccess], of: Array("bbb/pub/".utf8))
    #expect(settings.rules.isEmpty)
  }

  @Test func emptyMembersMeanNothing() throws {
    let statement = Self.reading.replacing(
      #""*""#, with: #"{"AWS":["*"],"Service":[]},"Sid":"","NotAction":[],"NotResource":null"#)
    let text = #"{"ID":"","Version":"2012-10-17","Statement":[\#(statement)]}"#
    #expect(try S3BucketPolicy(Array(text.utf8), for: bucket).rules == [Self.rule("bbb/", [.read])])
  }

  @Test func aPartOfAPermissionNeedsTheWholeForItsKeys() throws {
    let part = Self.allow("s3:AbortMultipartUpload", "bbb/a/*")
    #expect(try policy(part, Self.allow("s3:PutObject", "bbb/*")).rules == [Self.rule("bbb/", [.write])])
    #expect(throws: S3Error.self) { try policy(part, Self.allow("s3:PutObject", "bbb/a/b*")) }
    #expect(try policy(Self.allow("s3:ListBucketMultipartUploads", "bbb")).rules == [])
  }

  @Test(arguments: [
    allow("s3:GetObject", "bbb/*" + String(repeating: "a", count: KeyPattern.lengthMax + 1)),
    allow("s3:ListBucket", "bbb", if: #"{"StringLike":{"s3:prefix":"*/a"}}"#),
    deny("s3:DeleteObject", "bbb/*"), deny("s3:GetObjectTagging", "bbb/a/*"), deny("s3:PutBucketPolicy", "bbb"),
    allow("s3:GetObject", "bbb/*", if: #"{"Bool":{"aws:SecureTransport":false}}"#).replacing("Allow", with: "Deny"),
    allow("s3:GetObject", "bbb/${aws:userid}/*"), allow("s3:*", "bbb/*"), allow("s3:PutBucketPolicy", "bbb"),
    allow("s3:GetObject", "bbb/*", if: #"{"IpAddress":{"aws:SourceIp":"192.0.2.0/24"}}"#),
    allow("s3:GetObject", "bbb/*", if: #"{"StringLike":{"s3:prefix":"a/*"}}"#),
    allow("s3:ListBucket", "bbb", if: #"{"StringEquals":{"s3:prefix":"","s3:delimiter":"/"}}"#),
    allow("s3:ListBucket", "bbb", if: #"{"StringNotEquals":{"s3:prefix":"a"}}"#),
    reading.replacing("Action", with: "NotAction"),
    reading.replacing(#""*""#, with: #"{"AWS":"arn:aws:iam::1:root"}"#),
    reading.replacing(#""*""#, with: #"{"Service":"*"}"#),
  ])
  func whatRulesCannotSayFailsTheWhole(statement: String) {
    #expect(#expect(throws: S3Error.self) { try policy(Self.reading, statement) }?.code == .notImplemented)
  }

  @Test(arguments: [
    allow("s3:GetObject", "other/*"), allow("s3:GetObject", "bbb*/a"), allow("s3:GetObject", "*"),
    allow("s3:GetObject", "bbb"),
    allow("s3:ListBucket", "bbb/*"), reading.replacing(#""Condition":{}"#, with: #""condition":{"a":"b"}"#), "[]", "{",
    "null",
    reading.replacing(#""Effect""#, with: #""Effect":"Deny","Effect""#), String(repeating: "[", count: 5000),
  ])
  func whatIsNoPolicyOfThisBucketIsMalformed(statement: String) {
    #expect(#expect(throws: S3Error.self) { try policy(statement) }?.code == .malformedPolicy)
  }

  @Test func policyAndACLAreSetApart() throws {
    var settings = SharedSettings()
    bucket.setACL(.publicReadWrite, in: &settings)
    #expect(throws: S3Error(.noSuchBucketPolicy)) { try bucket.policyDocument(settings) }
    bucket.setPolicy(try policy(Self.reading), in: &settings)
    #expect(bucket.acl(in: settings) == .publicReadWrite)
    bucket.setACL(.private, in: &settings)
    #expect(try bucket.policyDocument(settings) == policy(Self.reading).text)
    #expect(S3PublicAccessMechanisms(of: bucket, settings, configured: .none) == .byPolicy)
    bucket.removeAll(from: &settings)
    #expect(settings == SharedSettings())
  }

  @Test func aBlockIsKeptAndClaimsOnlyWhatIsTrue() throws {
    let switches = "<BlockPublicAcls>true</BlockPublicAcls><BlockPublicPolicy>true</BlockPublicPolicy>"
    let text = "<PublicAccessBlockConfiguration>\(switches)</PublicAccessBlockConfiguration>"
    var properties = S3Properties()
    properties.publicAccessBlock = try S3PublicAccessBlock(XMLDocument.parse(Array(text.utf8)))
    let block = try #require(S3Properties(decoding: try properties.encoded()).publicAccessBlock)
    #expect(block.blocked == [.byACL, .byPolicy])
    #expect(try S3PublicAccessBlock(XMLDocument.parse(block.document(.byPolicy))).blocked == .byACL)
  }

  @Test(arguments: 0..<200)
  func thePolicyThatIsShownForRulesOfKvctlSaysThoseRules(round: Int) throws {
    var random = SeededGenerator(round: round, 0x9011)
    let rules = (0..<Int.random(in: 1...4, using: &random)).map { number in
      let rest = ["*", "?", "${", "}", "\"", "ä", "/", "\u{1}"].shuffled(using: &random).prefix(3).joined()
      let possible = [.read, .delete, .list, Bool.random(using: &random) ? Permission.create : .write]
      let permissions = possible.shuffled(using: &random).prefix(.random(in: 1...4, using: &random))
      return Self.rule(number == 0 ? "bbb/" : "bbb/\(number)\(rest)", Set(permissions))
    }
    var settings = SharedSettings()
    settings.replaceRules(where: { _ in false }, by: rules)
    #expect(try S3BucketPolicy(bucket.policyDocument(settings), for: bucket).rules == rules)
  }
}
