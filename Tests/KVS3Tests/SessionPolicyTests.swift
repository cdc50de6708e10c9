import KVCore
import KVHTTP
import KVS3
import Testing

struct SessionPolicyTests {
  private static func policy(_ statements: String...) throws(S3Error) -> SessionPolicy {
    try SessionPolicy(Array(#"{"Version": "2012-10-17", "Statement": [\#(statements.joined(separator: ","))]}"#.utf8))
  }

  private static func object(_ action: String, _ key: String) -> PolicyRequest {
    PolicyRequest(action, bucket: "lake", key: Array(key.utf8))
  }

  private static func listing(_ prefix: String) -> PolicyRequest {
    PolicyRequest("ListBucket", bucket: "lake", context: [.prefix: Array(prefix.utf8)])
  }

  private static let everything = #"{"Effect": "Allow", "Action": "*", "Resource": "*"}"#

  /// The forms of statement that table catalogs send for the table at `lake/db/t`.
  private static let catalogForms = [
    // Polaris: separate statements, one without a Resource if no location matches, and the actions of KMS.
    #"""
    {"Effect":"Allow","Action":["s3:PutObject","s3:DeleteObject"],"Resource":"arn:aws:s3:::lake/db/t/*"},
    {"Effect":"Allow","Action":"s3:ListBucket","Resource":"arn:aws:s3:::lake",
     "Condition":{"StringLike":{"s3:prefix":"db/t/*"}}},
    {"Effect":"Allow","Action":"s3:ListBucket"},
    {"Effect":"Allow","Action":["kms:Decrypt","kms:DescribeKey"],"Resource":"arn:aws:kms:eu-west-1:1:key/*"},
    {"Effect":"Allow","Action":"s3:GetBucketLocation","Resource":"arn:aws:s3:::lake"},
    {"Effect":"Allow","Action":["s3:GetObject","s3:GetObjectVersion"],"Resource":"arn:aws:s3:::lake/db/t/*"}
    """#,
    // Gravitino and Fluss: several prefixes. The partition follows the role's ARN.
    #"""
    {"Effect":"Allow","Action":["s3:GetObject","s3:PutObject","s3:DeleteObject","s3:AbortMultipartUpload"],
     "Resource":["arn:aws-cn:s3:::lake/db/t/*"]},
    {"Effect":"Allow","Action":["s3:ListBucket","s3:ListBucketMultipartUploads"],"Resource":"arn:aws-cn:s3:::lake",
     "Condition":{"StringLike":{"s3:prefix":["db/t","db/t/","db/t/*"]}}},
    {"Effect":"Allow","Action":"s3:GetBucketLocation","Resource":["arn:aws-cn:s3:::lake"]}
    """#,
    // Lakekeeper: a Sid, and optionally a Principal.
    #"""
    {"Sid":"A","Effect":"Allow","Principal":"*","Action":["s3:GetObject","s3:PutObject","s3:DeleteObject"],
     "Resource":"arn:aws:s3:::lake/db/t/*"},
    {"Sid":"B","Effect":"Allow","Principal":"*","Action":"s3:ListBucket","Resource":"arn:aws:s3:::lake",
     "Condition":{"StringLike":{"s3:prefix":"db/t/*"}}},
    {"Sid":"C","Effect":"Allow","Principal":"*","Action":"s3:GetBucketLocation","Resource":"arn:aws:s3:::lake"}
    """#,
  ]

  @Test(arguments: catalogForms)
  func aCatalogsPolicyOpensOneTable(statements: String) throws {
    let policy = try Self.policy(statements)
    let allowed =
      ["GetObject", "PutObject", "DeleteObject"].map { Self.object($0, "db/t/data/a.parquet") }
      + [Self.listing("db/t/"), Self.listing("db/t/data/"), PolicyRequest("GetBucketLocation", bucket: "lake")]
    let refused = [
      Self.object("GetObject", "db/t2/a"), Self.object("PutObject", "db/t"), Self.listing(""), Self.listing("db/t2"),
      Self.object("DeleteObjectVersion", "db/t/a"), Self.object("PutObjectRetention", "db/t/a"),
      PolicyRequest("ListBucket", bucket: "lake"),
      PolicyRequest("GetObject", bucket: "lake2", key: Array("db/t/a".utf8)),
    ]
    #expect((allowed + refused).filter(policy.allows) == allowed)
  }

  @Test func escapedWildcardsAreLiteral() throws {
    let policy = try Self.policy(#"{"Effect":"Allow","Action":"s3:*","Resource":"arn:aws:s3:::lake/a${*}${$}{b}/*"}"#)
    #expect(["a*${b}/c", "ax${b}/c"].map { policy.allows(Self.object("GetObject", $0)) } == [true, false])
  }

  @Test(arguments: [
    #""Action":"s3:*""#, #""Resource":"*""#, #""Action":"GetObject","Resource":"*""#,
    #""Action":"s3:*","NotAction":"s3:PutObject","Resource":"*""#, #""Action":"s3:*","Resource":"lake/*""#,
    #""Action":"s3:*","Resource":["*","arn:aws:s3:::lake/${aws:username}/*"]"#,
    #""Action":"s3:*","NotResource":"arn:aws:s3:eu-west-1:1:accesspoint/a""#,
    #""Action":"s3:*","Resource":"arn:aws:*:::lake/*""#, #""Action":"s3:*","Resource":"*","Principal":{"AWS":"a"}"#,
    #""Action":"s3:*","Resource":"*","Conditions":{"Bool":{"aws:SecureTransport":true}}"#,
    #""Action":"s3:*","Resource":"*","Condition":{"IpAddress":{"aws:SourceIp":"192.0.2.0/24"}}"#,
    #""Action":"s3:*","Resource":"*","Condition":{"StringNotEquals":{"aws:username":"a"}}"#,
    #""Action":"s3:*","Resource":"*","Condition":{"StringNotLike":{"s3:prefix":[]}}"#,
    #""Action":"s3:*","Resource":"*","Condition":{"StringLike":{}}"#, #""Action":"s3:*","Resource":"*","Condition":"""#,
  ])
  func whatIsNotUnderstoodAllowsNothingAndCannotDeny(members: String) throws {
    let policy = try Self.policy(#"{"Effect":"Allow",\#(members)}"#)
    #expect(!policy.allows(Self.object("GetObject", "a")) && policy.ignoredStatements.count == 1)
    let error = #expect(throws: S3Error.self) { try Self.policy(Self.everything, #"{"Effect":"Deny",\#(members)}"#) }
    #expect(error?.code == .malformedPolicyDocument && error?.message.contains("statement 2") == true)
  }

  @Test(arguments: ["", "[]", "{}", #"{"Statement":[{"Effect":"allow"}]}"#, #"{"Statement":[],"Version":"1"}"#])
  func anInvalidDocumentIsRefused(text: String) {
    #expect(#expect(throws: S3Error.self) { try SessionPolicy(Array(text.utf8)) }?.code == .malformedPolicyDocument)
  }

  @Test func onlyWhitespaceOutsideOfStringsIsRemoved() throws {
    let padding = String(repeating: " \n\t\r", count: SessionPolicy.bytesMax)
    let policy = try Self.policy(
      padding + #"{"Effect": "Allow", "Sid": "\\", "Action": "*", "Resource": "arn:aws:s3:::lake/\" a"}"#)
    let again = try SessionPolicy(policy.text)
    #expect(again.allows(Self.object("GetObject", "\" a")) && again.text.count { $0 == HTTPByte.space } == 1)
  }

  @Test func aLongerPolicyThanTheLimitIsRefused() {
    let statement = #"{"Effect":"Allow","Sid":"\#(String(repeating: "a", count: SessionPolicy.bytesMax))"}"#
    #expect(#expect(throws: S3Error.self) { try Self.policy(statement) }?.code == .packedPolicyTooLarge)
  }
}
