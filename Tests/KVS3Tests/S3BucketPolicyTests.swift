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

  @Test func aPartOfAPermissionNeedsTheWholeForItsKeys() throws {
    let part = Self.allow("s3:AbortMultipartUpload", "bbb/a/*")
    #expect(try policy(part, Self.allow("s3:PutObject", "bbb/*")).rules == [Self.rule("bbb/", [.write])])
    #expect(throws: S3Error.self) { try policy(part, Self.allow("s3:PutObject", "bbb/a/b*")) }
    #expect(try policy(Self.allow("s3:ListBucketMultipartUploads", "bbb")).rules == [])
  }

  @Test(arguments: [
    allow("s3:GetObject", "bbb/one.txt"), allow("s3:GetObject", "bbb/*.jpg"), allow("s3:GetObject", "bbb/a?/*"),
    allow("s3:GetObject", "bbb/${aws:userid}/*"), allow("s3:*", "bbb/*"), allow("s3:PutBucketPolicy", "bbb"),
    allow("s3:GetObject", "bbb/*", if: #"{"IpAddress":{"aws:SourceIp":"192.0.2.0/24"}}"#),
    allow("s3:GetObject", "bbb/*", if: #"{"StringLike":{"s3:prefix":"a/*"}}"#),
    allow("s3:ListBucket", "bbb", if: #"{"StringEquals":{"s3:prefix":"","s3:delimiter":"/"}}"#),
    allow("s3:ListBucket", "bbb", if: #"{"StringNotEquals":{"s3:prefix":"a"}}"#),
    reading.replacing("Allow", with: "Deny"), reading.replacing("Action", with: "NotAction"),
    reading.replacing(#""*""#, with: #"{"AWS":"arn:aws:iam::1:root"}"#),
    reading.replacing(#""*""#, with: #"{"Service":"*"}"#),
  ])
  func whatRulesCannotSayFailsTheWhole(statement: String) {
    #expect(#expect(throws: S3Error.self) { try policy(Self.reading, statement) }?.code == .notImplemented)
  }

  @Test(arguments: [
    allow("s3:GetObject", "other/*"), allow("s3:GetObject", "bbb*"), allow("s3:GetObject", "*"),
    allow("s3:GetObject", "bbb"),
    allow("s3:ListBucket", "bbb/*"), reading.replacing("Condition", with: "condition"), "[]", "{", "null",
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
    #expect(S3Openness(of: bucket, settings, configured: .none) == .byPolicy)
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
