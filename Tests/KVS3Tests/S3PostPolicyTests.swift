import KVHTTP
import KVS3
import Testing

struct S3PostPolicyTests {
  /// AWS's own example, whose lines end in CRLF.
  private static let document = """
    { "expiration": "2015-12-30T12:00:00.000Z",
      "conditions": [
        {"bucket": "sigv4examplebucket"},
        ["starts-with", "$key", "user/user1/"],
        {"acl": "public-read"},
        {"success_action_redirect": "http://sigv4examplebucket.s3.amazonaws.com/successful_upload.html"},
        ["starts-with", "$Content-Type", "image/"],
        {"x-amz-meta-uuid": "14365123651274"},
        {"x-amz-server-side-encryption": "AES256"},
        ["starts-with", "$x-amz-meta-tag", ""],

        {"x-amz-credential": "AKIAIOSFODNN7EXAMPLE/20151229/us-east-1/s3/aws4_request"},
        {"x-amz-algorithm": "AWS4-HMAC-SHA256"},
        {"x-amz-date": "20151229T000000Z" }
      ]
    }
    """
  private static let signed = [
    ("policy", encoded(document.split(separator: "\n", omittingEmptySubsequences: false).joined(separator: "\r\n"))),
    ("x-amz-algorithm", "AWS4-HMAC-SHA256"), ("x-amz-date", "20151229T000000Z"),
    ("x-amz-credential", "AKIAIOSFODNN7EXAMPLE/20151229/us-east-1/s3/aws4_request"),
    ("x-amz-signature", "8afdbf4008c03f22c2cd3cdb72e4afbb1f6a588f3255ac628749a66d7f09699e"),
  ]

  private static func encoded(_ document: String) -> String { Base64.encode(Array(document.utf8)) }

  private static let now = HTTPDate(secondsSince1970: HTTPDate.seconds(year: 2015, month: 12, day: 30))

  @Test func whatAWSSignsIsRecognised() throws {
    let sent = try form(
      Self.signed + [
        ("key", "user/user1/${filename}"), ("acl", "public-read"), ("Content-Type", "image/jpeg"),
        ("success_action_redirect", "http://sigv4examplebucket.s3.amazonaws.com/successful_upload.html"),
        ("x-amz-meta-uuid", "14365123651274"), ("x-amz-server-side-encryption", "AES256"), ("x-ignore-this", ""),
      ], bucket: "sigv4examplebucket")
    let authorization = try #require(try S3FormAuthorization(sent))
    #expect(authorization.accessKey == Example.accessKey)
    try authorization.verify(secret: Example.secret, Example.hashes)
    expect(.signatureDoesNotMatch) { try authorization.verify(secret: "another", Example.hashes) }
    try S3PostPolicy(authorization.policy).check(sent, now: Self.now)
  }

  @Test(
    arguments: [
      ("policy", .invalidArgument), ("x-amz-signature", .invalidArgument), ("x-amz-algorithm", .invalidArgument),
      ("x-amz-date", .invalidArgument), ("x-amz-credential", .invalidArgument),
    ] as [(String, S3Error.Code)])
  func aSignatureNeedsAllItsFields(name: String, code: S3Error.Code) {
    expect(code) { try S3FormAuthorization(form([("key", "k")] + Self.signed.filter { $0.0 != name })) }
  }

  @Test func whoSignsNothingIsNobody() throws {
    #expect(try S3FormAuthorization(form([("key", "k")])) == nil)
    expect(.invalidArgument) { try S3FormAuthorization(form([("key", "k"), ("signature", "b")])) }
  }

  @Test func version2SignsThePolicyWithTheSecretItself() throws {
    let policy = Self.encoded("{}")
    let signature = Base64.encode(Example.hashes.hmacSHA1(Array(policy.utf8), Array(Example.secret.utf8)))
    let sent = try form([("key", "k"), ("policy", policy), ("AWSAccessKeyId", "a"), ("signature", signature)])
    let authorization = try #require(try S3FormAuthorization(sent))
    #expect(authorization.accessKey == "a")
    try authorization.verify(secret: Example.secret, Example.hashes)
    expect(.signatureDoesNotMatch) { try authorization.verify(secret: "another", Example.hashes) }
  }

  private static func policy(_ conditions: String, expiration: String = "2016-01-01T00:00:00Z") throws -> S3PostPolicy {
    try S3PostPolicy(Array(encoded("{\"expiration\": \"\(expiration)\", \"conditions\": [\(conditions)]}").utf8))
  }

  /// The form has the key `user/k` and two types.
  @Test(arguments: [
    (#"{"bucket": "bbb"}, ["eq", "$key", "user/k"], ["starts-with", "$content-type", "image/"]"#, true),
    (#"{"BUCKET": "bbb"}, ["Starts-With", "$KEY", ""], ["starts-with", "$Content-Type", "image/"]"#, true),
    (#"{"bucket": "ccc"}, ["eq", "$key", "user/k"], ["starts-with", "$Content-Type", ""]"#, false),
    (#"{"bucket": "bbb"}, ["eq", "$key", "user/"], ["starts-with", "$Content-Type", ""]"#, false),
    (#"{"bucket": "bbb"}, ["starts-with", "$key", "users/"], ["starts-with", "$Content-Type", ""]"#, false),
    (#"{"bucket": "bbb"}, {"key": "user/k"}, ["starts-with", "$Content-Type", "image/p"]"#, false),
    (#"{"bucket": "bbb"}, {"key": "user/k"}, {"Content-Type": "image/png"}"#, false),
    // Something is not spoken of, or is missing.
    (#"{"bucket": "bbb"}, {"key": "user/k"}"#, false),
    (#"{"key": "user/k"}, ["starts-with", "$Content-Type", ""]"#, false),
    (#"{"bucket": "bbb"}, {"key": "user/k"}, ["starts-with", "$Content-Type", ""], {"acl": "private"}"#, false),
    ("", false),
  ])
  func aFormMustBeAsItsPolicySays(conditions: String, isRight: Bool) throws {
    let sent = try form([("key", "user/k"), ("Content-Type", "image/png, image/gif"), ("x-ignore-x", "")])
    let policy = try Self.policy(conditions)
    if isRight {
      try policy.check(sent, now: Self.now)
    } else {
      expect(.accessDenied) { try policy.check(sent, now: Self.now) }
    }
  }

  @Test func aPolicyIsGoodUntilItExpires() throws {
    let policy = try Self.policy(#"{"bucket": "bbb"}, {"key": 1}"#, expiration: "2015-12-30T00:00:00Z")
    try policy.check(form([("key", "1")]), now: Self.now)
    let later = HTTPDate(secondsSince1970: Self.now.secondsSince1970 + 1)
    expect(.accessDenied) { try policy.check(form([("key", "1")]), now: later) }
  }

  @Test(arguments: [
    "2015-12-30T00:00:00+00:00", "2015-12-30T02:30:00.5+02:30", "2015-12-29T23:00:00-0100", "2015-12-30T01:00:00+01",
    "2015-12-30t00:00:00.00000000000000000001z",
  ])
  func theExpirationMayHaveAnOffset(expiration: String) throws {
    let policy = try Self.policy(#"{"bucket": "bbb"}, {"key": "k"}"#, expiration: expiration)
    try policy.check(form([("key", "k")]), now: Self.now)
    let later = HTTPDate(secondsSince1970: Self.now.secondsSince1970 + 1)
    expect(.accessDenied) { try policy.check(form([("key", "k")]), now: later) }
  }

  @Test(arguments: ["", ".Z", "+", "+0", "+24:00", "+00:60", "+00:00Z", "+-1:00"])
  func theExpirationNeedsAZone(zone: String) {
    expect(.invalidPolicyDocument) { try Self.policy("", expiration: "2015-12-30T00:00:00" + zone) }
  }

  @Test func commasAtTheEndAndFurtherEscapesAreTaken() throws {
    let document =
      #"{"expiration": "2016-01-01T00:00:00Z", "conditions": [{"bucket": "bbb",}, ["eq", "$key", "\$\v\\$",],],}"#
    try S3PostPolicy(Array(Self.encoded(document).utf8)).check(form([("key", "$\u{0B}\\$")]), now: Self.now)
  }

  @Test(arguments: ["1e9", "1E+9", "1000000000.0", "1.0E9", "1000000000.9", #""1e9""#])
  func aSizeMayBeAnyNumber(text: String) throws {
    #expect(try Self.policy(#"["content-length-range", 0.5, \#(text)]"#).byteCounts == 1...1_000_000_000)
    #expect(try Self.policy(#"["content-length-range", 0, 1e999]"#).byteCounts == Self.policy("").byteCounts)
  }

  @Test func theSizeOfTheFileMayBeLimited() throws {
    #expect(try Self.policy(#"["content-length-range", 1, "10"], ["content-length-range", 0, 5]"#).byteCounts == 1...5)
    #expect(try Self.policy("").byteCounts.lowerBound == 0)
  }

  @Test(
    arguments: [
      "", "{}", "[]", #"{"expiration": "2016-01-01T00:00:00Z"}"#, #"{"conditions": []}"#,
      #"{"EXPIRATION": "2016-01-01T00:00:00Z", "conditions": []}"#, #"{"expiration": "tomorrow", "conditions": []}"#,
      #"{"expiration": "2016-01-01T00:00:00Z", "conditions": [], "conditions": []}"#,
      #"{"expiration": "2016-01-01T00:00:00Z", "conditions": []} x"#,
    ]
      + [
        ",", #"{"a": "b"},,"#, #"{"a": "\x"}"#, #"["content-length-range", 0, "nan"]"#,
        #"["content-length-range", 0, 1e]"#, "{}", "[]", #"{"a": "b", "c": "d"}"#, #"["eq", "key", "a"]"#,
        #"["eq", "$key"]"#,
        #"["ends-with", "$key", "a"]"#,
        #"["content-length-range", -1, 0]"#, #"["content-length-range", 0]"#, #"["content-length-range", 2, 1]"#,
      ].map { #"{"expiration": "2016-01-01T00:00:00Z", "conditions": [\#($0)]}"# })
  func whatIsNoPolicyIsRefused(document: String) {
    expect(.invalidPolicyDocument) { try S3PostPolicy(Array(Self.encoded(document).utf8)) }
  }

  @Test func aPolicyIsInBase64() { expect(.invalidPolicyDocument) { try S3PostPolicy(Array("{}".utf8)) } }
}
