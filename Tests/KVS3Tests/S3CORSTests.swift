import KVCore
import KVLinux
import KVS3
import TestSupport
import Testing

struct S3CORSTests {
  private let bucket = S3BucketRules(of: "bbb")
  private static let least = "<AllowedOrigin>*</AllowedOrigin><AllowedMethod>GET</AllowedMethod>"

  private func cors(_ rule: String) throws -> S3CORS {
    let text = "<CORSConfiguration><CORSRule>\(rule)</CORSRule></CORSConfiguration>"
    return try S3CORS(XMLDocument.parse(Array(text.utf8)), for: bucket)
  }

  @Test func whatARuleDoesNotNameIsNotAllowed() throws {
    let allowed = AllowedOrigins(["*"], methods: ["GET"], headers: [], exposedHeaders: [], maxAgeSeconds: nil)
    #expect(try cors(Self.least).rules == [PrefixRule(prefix: bucket.prefix, .origins(allowed))])
  }

  @Test(arguments: [
    "", "<AllowedOrigin>*</AllowedOrigin>", "\(least)<AllowedMethod>PATCH</AllowedMethod>",
    "\(least)<Prefix>a</Prefix>",
    "\(least)<AllowedOrigin>*.*</AllowedOrigin>", "\(least)<ExposeHeader>a&#13;&#10;b: c</ExposeHeader>",
    "\(least)<MaxAgeSeconds>-1</MaxAgeSeconds>", "\(least)<ID>kvctl:gone/</ID>",
  ])
  func aRuleThatIsUnclearIsRefused(rule: String) {
    var settings = SharedSettings()
    #expect(#expect(throws: S3Error.self) { try bucket.setCORS(cors(rule), in: &settings) }?.status == 400)
  }

  @Test(arguments: 0..<100)
  func puttingBackWhatWasShownChangesNothing(round: Int) throws {
    var random = SeededGenerator(round: round, 0xc025)
    let rules = (0..<Int.random(in: 1...5, using: &random)).map { number in
      var allowed = AllowedOrigins(["https://*.example", "<&>"].shuffled(using: &random))
      if Bool.random(using: &random) {
        let bytes = (0..<Int.random(in: 0...300, using: &random)).map { _ in UInt8.random(in: 0...255, using: &random) }
        return PrefixRule(prefix: bucket.prefix + bytes + [UInt8(number)], .origins(allowed))
      }
      allowed.methods = Array(allowed.methods.shuffled(using: &random).prefix(2))
      allowed.maxAgeSeconds = Bool.random(using: &random) ? number : nil
      return PrefixRule(
        prefix: bucket.prefix, name: Bool.random(using: &random) ? "<\(number)" : nil, .origins(allowed))
    }
    var settings = SharedSettings()
    settings.replaceRules(where: { _ in false }, by: rules)
    try bucket.setCORS(S3CORS(XMLDocument.parse(bucket.corsDocument(settings)), for: bucket), in: &settings)
    #expect(settings.rules == rules)
  }
}
