import KVCore
import KVHTTP
import Testing

@testable import KVReplica
@testable import KVS3
@testable import KVServer

/// Pins the rights that each S3 action requires. The expectations are literals, and must not be derived from the table
/// of actions.
struct S3RightsTests {
  private static let copy = "x-amz-copy-source: src/a"
  private static let lock = "x-amz-object-lock-legal-hold: ON"

  /// One request for each action: the request line and any headers, and the expected result of `rights`.
  private static let actions: [(request: String, rights: String)] = [
    ("GET /", "public"),
    ("HEAD /bbb", "list bbb/, public"),
    ("PUT /bbb", "create any key in bbb/, public"),
    ("DELETE /bbb", "delete bbb/"),
    ("GET /bbb", "list bbb/, public"),
    ("GET /bbb?\(SlotsRequest.parameter)", "list bbb/, status"),
    ("GET /bbb?\(SiteRequest.parameter)", "list bbb/, public"),
    ("GET /bbb?uploads", "list bbb/"),
    ("POST /bbb?delete", "delete any key in bbb/, public"),
    ("POST /bbb\nContent-Type: multipart/form-data", "public"),
    ("GET /bbb?acl", "list bbb/, rules"),
    ("PUT /bbb?acl", "write bbb/, rules"),
    ("GET /bbb?tagging", "list bbb/"),
    ("PUT /bbb?tagging", "write bbb/"),
    ("DELETE /bbb?tagging", "write bbb/"),

    ("GET /bbb?location", "list bbb/, public"),
    ("GET /bbb?versioning", "list bbb/, rules"),
    ("GET /bbb?logging", "list bbb/"),
    ("GET /bbb?notification", "list bbb/"),
    ("GET /bbb?requestPayment", "list bbb/"),
    ("GET /bbb?accelerate", "list bbb/"),
    ("GET /bbb?policyStatus", "list bbb/, rules"),
    ("GET /bbb?policy", "list bbb/, rules"),
    ("GET /bbb?lifecycle", "list bbb/, rules"),
    ("GET /bbb?cors", "list bbb/, rules"),
    ("GET /bbb?encryption", "list bbb/"),
    ("GET /bbb?object-lock", "list bbb/, rules"),
    ("GET /bbb?website", "list bbb/"),
    ("GET /bbb?replication", "list bbb/"),
    ("GET /bbb?ownershipControls", "list bbb/"),
    ("GET /bbb?publicAccessBlock", "list bbb/, rules"),

    ("PUT /bbb?versioning", "write bbb/, rules"),
    ("PUT /bbb?logging", "write bbb/"),
    ("PUT /bbb?notification", "write bbb/"),
    ("PUT /bbb?requestPayment", "write bbb/"),
    ("PUT /bbb?accelerate", "write bbb/"),
    ("PUT /bbb?policy", "write bbb/, rules"),
    ("PUT /bbb?lifecycle", "write bbb/, rules"),
    ("PUT /bbb?cors", "write bbb/, rules"),
    ("PUT /bbb?encryption", "write bbb/"),
    ("PUT /bbb?object-lock", "write bbb/, rules"),
    ("PUT /bbb?website", "write bbb/"),
    ("PUT /bbb?replication", "write bbb/"),
    ("PUT /bbb?ownershipControls", "write bbb/"),
    ("PUT /bbb?publicAccessBlock", "write bbb/, rules"),

    ("DELETE /bbb?analytics", "write bbb/"),
    ("DELETE /bbb?cors", "write bbb/, rules"),
    ("DELETE /bbb?encryption", "write bbb/"),
    ("DELETE /bbb?intelligent-tiering", "write bbb/"),
    ("DELETE /bbb?inventory", "write bbb/"),
    ("DELETE /bbb?lifecycle", "write bbb/, rules"),
    ("DELETE /bbb?metadataConfiguration", "write bbb/"),
    ("DELETE /bbb?metadataTable", "write bbb/"),
    ("DELETE /bbb?metrics", "write bbb/"),
    ("DELETE /bbb?ownershipControls", "write bbb/"),
    ("DELETE /bbb?policy", "write bbb/, rules"),
    ("DELETE /bbb?publicAccessBlock", "write bbb/, rules"),
    ("DELETE /bbb?replication", "write bbb/"),
    ("DELETE /bbb?website", "write bbb/"),

    ("GET /bbb/k", "read bbb/k, public"),
    ("HEAD /bbb/k", "read bbb/k, public"),
    ("PUT /bbb/k", "create bbb/k, public"),
    ("PUT /bbb/k\n\(copy)", "create bbb/k, read src/a, public"),
    ("DELETE /bbb/k", "delete bbb/k, public"),
    ("GET /bbb/k?attributes\nx-amz-object-attributes: ETag", "read bbb/k, public"),
    ("GET /bbb/k?acl", "read bbb/k"),
    ("PUT /bbb/k?acl", "write bbb/k"),
    ("GET /bbb/k?tagging", "read bbb/k, public"),
    ("PUT /bbb/k?tagging", "write bbb/k, public"),
    ("DELETE /bbb/k?tagging", "write bbb/k, public"),
    ("GET /bbb/k?retention", "read bbb/k"),
    ("PUT /bbb/k?retention", "write bbb/k"),
    ("GET /bbb/k?legal-hold", "read bbb/k"),
    ("PUT /bbb/k?legal-hold", "write bbb/k"),

    ("POST /bbb/k?uploads", "create bbb/k, public"),
    ("PUT /bbb/k?uploadId=u&partNumber=1", "create bbb/k, public"),
    ("PUT /bbb/k?uploadId=u&partNumber=1\n\(copy)", "create bbb/k, read src/a, public"),
    ("GET /bbb/k?uploadId=u", "create bbb/k, public"),
    ("POST /bbb/k?uploadId=u", "create bbb/k, public"),
    ("DELETE /bbb/k?uploadId=u", "create bbb/k, public"),
  ]

  private static func exchange(_ request: String, _ settings: SharedSettings = SharedSettings()) throws -> S3Exchange {
    let lines = request.split(separator: "\n").map(String.init)
    let head = ["\(lines[0]) HTTP/1.1", "Host: a", "x-amz-date: x"] + lines.dropFirst()
    let bytes = Array(head.map { "\($0)\r\n" }.joined().utf8) + Array("\r\n".utf8)
    guard case .head(let parsed, _) = try? HTTPRequestHead.parse(bytes.span) else {
      preconditionFailure("\(request) is not a request")
    }
    let arrival = try #require(S3Arrival.read(parsed, configuration.s3))
    let cluster = Cluster(configuration, settings: settings)
    return S3Exchange(arrival, try arrival.request.get(), .anonymous, at: nil, .unsigned, seed: nil, cluster)
  }

  /// Returns the permissions that a request requires, followed by a word for each other input to the access check.
  private static func rights(_ request: String, _ settings: SharedSettings = SharedSettings()) throws -> String {
    let exchange = try exchange(request, settings)
    let needs = exchange.needs.map { "\($0.permission)\($0.keyOrPrefix.isEmpty ? "" : " ")\(text($0.keyOrPrefix))" }
    let anyKey = exchange.permissionForAnyKey.map { ["\($0.permission) any key in \(text($0.keyOrPrefix))"] } ?? []
    let flags = [
      ("public", exchange.mayBePublic), ("rules", exchange.isAboutRules),
      ("old versions", exchange.mayAccessOldVersions), ("overrides", exchange.overridesResponse),
    ]
    return (needs + anyKey + flags.filter(\.1).map(\.0)).joined(separator: ", ")
  }

  private static func text(_ bytes: [UInt8]) -> String { String(decoding: bytes, as: UTF8.self) }

  private static let configuration: Configuration = {
    let file = ("kvnode.conf", Array("[Node]\nName=a\n".utf8))
    guard let parsed = try? Configuration.parse(files: [file], hostName: "a") else {
      preconditionFailure("the configuration is invalid")
    }
    return parsed.configuration
  }()

  @Test(arguments: actions)
  func eachActionRequiresItsRights(request: String, rights: String) throws {
    #expect(try Self.rights(request) == rights)
  }

  /// Fails if an action is added to the table without a line in `actions`.
  @Test func everyEntryOfTheTableIsPinned() {
    let paths: [(S3QueryNames.Target, String)] = [(.service, "/"), (.bucket, "/bbb"), (.object, "/bbb/k")]
    let entries = paths.flatMap { target, path in
      S3ActionTable.entries(for: target).map { "\($0.method) \(path)" + ($0.query.map { "?\($0)" } ?? "") }
    }
    let pinned = Self.actions.map { String($0.request.prefix { !"=\n".contains($0) }) }
    #expect(entries.sorted() == pinned.sorted())
  }

  /// Returns the requests of `actions` that satisfy a condition.
  private static func requests(where isIncluded: (S3Request) -> Bool) throws -> Set<String> {
    Set(try actions.map(\.request).filter { isIncluded(try exchange($0).request) })
  }

  @Test func furtherChecksApplyToExactlyTheseActions() throws {
    let (part, abort) = ("PUT /bbb/k?uploadId=u&partNumber=1", "DELETE /bbb/k?uploadId=u")
    let changingUploads = try Self.requests { $0.action.operands.changedUploadID == "u" }
    #expect(changingUploads == [part, "\(part)\n\(Self.copy)", "POST /bbb/k?uploadId=u", abort])
    let creating = try Self.requests { $0.profile.has(.createsObject) }
    #expect(creating == ["PUT /bbb/k", "PUT /bbb/k\n\(Self.copy)", "POST /bbb/k?uploads"])
    let allowedWhileFollowing = try Self.requests { $0.profile.has(.allowedWhileFollowing) }
    #expect(allowedWhileFollowing == [abort])
    let large = try Self.requests { $0.profile.has(.hasLargeDocument) }
    #expect(large == ["POST /bbb?delete", "PUT /bbb?lifecycle", "POST /bbb/k?uploadId=u"])
    let storingOtherBytes = try Self.requests { $0.profile.has(.storesOtherBytes) }
    #expect(storingOtherBytes == ["PUT /bbb/k\n\(Self.copy)", "\(part)\n\(Self.copy)", "POST /bbb/k?uploads"])
  }

  @Test(arguments: [
    ("GET /bbb?prefix=p", "list bbb/p, public"),
    ("GET /bbb?list-type=2&prefix=p", "list bbb/p, public"),
    ("GET /bbb?versions&prefix=p", "list bbb/p, public"),
    ("GET /bbb?uploads&prefix=p", "list bbb/"),
    ("GET /bbb?\(SlotsRequest.parameter)&prefix=p", "list bbb/p, status"),
    ("GET /bbb?\(SiteRequest.parameter)=all&prefix=p", "list bbb/p, public"),
    ("GET /bbb/k?response-expires=0", "read bbb/k, public, overrides"),
    ("HEAD /bbb/k?response-expires=0", "read bbb/k, public, overrides"),
    ("DELETE /bbb/k?versionId=null", "delete bbb/k, public"),
    ("PUT /bbb/k\n\(copy)+b", "create bbb/k, read src/a b, read src/a+b, public"),
    ("PUT /bbb/k\n\(lock)", "create bbb/k, write bbb/k"),
    ("PUT /bbb/k\n\(copy)\n\(lock)", "create bbb/k, read src/a, write bbb/k"),
    ("POST /bbb/k?uploads\n\(lock)", "create bbb/k, write bbb/k"),
    ("PUT /bbb/k?uploadId=u&partNumber=1\n\(lock)", "create bbb/k, write bbb/k"),
    ("PUT /bbb/k?uploadId=u&partNumber=1\n\(copy)\n\(lock)", "create bbb/k, read src/a, write bbb/k"),
    ("POST /bbb/k?uploadId=u\n\(lock)", "create bbb/k, write bbb/k"),
    ("POST /bbb?delete\n\(lock)", "delete any key in bbb/"),
    ("PUT /bbb/k?tagging\nKvnode-Original: x", "write bbb/k, manage bbb/k, public"),
    ("PUT /bbb/k?retention\nKvnode-Original: x", "write bbb/k, manage bbb/k"),
    ("PUT /bbb/k?legal-hold\nKvnode-Original: x", "write bbb/k, manage bbb/k"),
    ("DELETE /bbb/k?tagging\nKvnode-Original: x", "write bbb/k, public"),
    ("GET /bbb/k?torrent", "public"),
    ("GET /bbb/k\n\(lock)", "write bbb/k"),
  ])
  func parametersAndHeadersAffectTheRights(request: String, rights: String) throws {
    #expect(try Self.rights(request) == rights)
  }

  @Test(arguments: [
    ("GET /bbb", "list bbb/, public"),
    ("GET /bbb?versions", "list bbb/, public, old versions"),
    ("GET /bbb/k?versionId=null", "read bbb/k, public, old versions"),
    ("HEAD /bbb/k?versionId=null", "read bbb/k, public, old versions"),
    ("GET /bbb/k?attributes&versionId=null\nx-amz-object-attributes: ETag", "read bbb/k, public, old versions"),
    ("GET /bbb/k?tagging&versionId=null", "read bbb/k, public, old versions"),
    ("PUT /bbb/k?tagging&versionId=null", "write bbb/k, old versions"),
    ("DELETE /bbb/k?tagging&versionId=null", "write bbb/k, old versions"),
    ("GET /bbb/k?acl&versionId=null", "read bbb/k, old versions"),
    ("PUT /bbb/k?acl&versionId=null", "write bbb/k, old versions"),
    ("GET /bbb/k?retention&versionId=null", "read bbb/k, old versions"),
    ("PUT /bbb/k?legal-hold&versionId=null", "write bbb/k, old versions"),
    ("DELETE /bbb/k", "delete bbb/k, public"),
    ("DELETE /bbb/k?versionId=null", "purge bbb/k, old versions"),
    ("PUT /bbb/k?versionId=null", "create bbb/k, public"),
    ("PUT /bbb/k\n\(copy)?versionId=null", "create bbb/k, read src/a, public"),
    ("PUT /ccc/k\nx-amz-copy-source: bbb/a?versionId=null", "create ccc/k, read bbb/a, public, old versions"),
    (
      "PUT /ccc/k?uploadId=u&partNumber=1\nx-amz-copy-source: bbb/a?versionId=null",
      "create ccc/k, read bbb/a, public, old versions"
    ),
  ])
  func versioningAffectsTheRights(request: String, rights: String) throws {
    var settings = SharedSettings()
    S3BucketRules(of: "bbb").enableObjectLock(name: "first", in: &settings)
    #expect(try Self.rights(request, settings) == rights)
  }

  @Test func theLocationOfABucketWithAPublicRuleRequiresNoPermission() throws {
    let statement = #"{"Effect":"Allow","Principal":"*","Action":"s3:GetObject","Resource":"arn:aws:s3:::bbb/p*"}"#
    let (bucket, text) = (S3BucketRules(of: "bbb"), #"{"Version":"2012-10-17","Statement":[\#(statement)]}"#)
    var settings = SharedSettings()
    bucket.setPolicy(try S3BucketPolicy(Array(text.utf8), for: bucket), in: &settings)
    #expect(try Self.rights("GET /bbb?location", settings) == "public")
    #expect(try Self.rights("GET /ccc?location", settings) == "list ccc/, public")
    #expect(try Self.rights("GET /bbb?logging", settings) == "list bbb/")
  }
}
