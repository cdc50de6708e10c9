import KVCore
import KVHTTP
import TestSupport
import Testing

@testable import KVDialect

@Suite struct ResumableTests {
  private static let upload = "/a?upload=5d41402abc4b2a76b9719d91"

  private func request(_ line: String, _ fields: String...) throws -> Request {
    let bytes = Array((["\(line) HTTP/1.1", "Host: x"] + fields + [""]).map { "\($0)\r\n" }.joined().utf8)
    guard case .head(let head, _) = try HTTPRequestHead.parse(bytes.span) else { throw Failure(.badRequest, "no head") }
    return try HTTPDialect.request(head, now: .fixture)
  }

  @Test(arguments: ["PUT", "POST"]) func aCreationKeepsThePutThatItComesTo(method: String) throws {
    let request = try request(
      "\(method) /a", "Upload-Complete: ?0;a=1", "Upload-Length: 9", "Upload-Draft-Interop-Version: 6",
      "If-None-Match: *",
      "Content-Type: a/b", "Repr-Digest: md5=:AAAAAAAAAAAAAAAAAAAAAA==:", "Want-Repr-Digest: crc32=1")
    guard case .upload(let upload) = request, case .create(let put) = upload.action else {
      throw Failure(.badRequest, "no creation")
    }
    #expect(!upload.isLast && upload.valueBytes == 9 && upload.interopVersion == 6)
    let again = try ValueRequest(put.key, creationHeaderLines: put.creationHeaderLines, now: .fixture)
    #expect(again.options == put.options && again.preconditions == put.preconditions)
    #expect(request.requiredPermission == RequiredPermission(.create, keyOrPrefix: [0x61]))
  }

  @Test func theLastContentTellsTheLength() throws {
    let request = try request("PATCH \(Self.upload)", "Upload-Complete: ?1", "Upload-Offset: 5", "Content-Length: 4")
    guard case .upload(let upload) = request, case .append(_, let offset) = upload.action else {
      throw Failure(.badRequest, "no append")
    }
    #expect(offset == 5 && upload.valueBytes == 9 && upload.isLast && upload.interopVersion == nil)
  }

  @Test(arguments: [
    ("PUT /a", "Upload-Complete: no"), ("PUT /a", "Upload-Complete: ?0\r\nUpload-Length: -1"),
    ("PUT /a", "Upload-Complete: ?1\r\nUpload-Length: 2\r\nContent-Length: 1"),
    ("PUT /a", "Upload-Complete: ?0\r\nContent-MD5: AAAAAAAAAAAAAAAAAAAAAA=="),
    ("PUT /a?b", "Upload-Complete: ?0\r\nContent-Length: 1"), ("PUT \(upload)", "Content-Length: 1"),
    ("PUT /a?&", "Upload-Complete: ?0\r\nContent-Length: 1"),
    ("PATCH \(upload)", "Upload-Complete: ?0"), ("PATCH \(upload)", "Upload-Offset: 0"),
    ("PUT /a", "Upload-Complete: ?0\r\nKvnode-Relayed-By: b\r\nKvnode-Peers: c"),
    ("PUT /a", "Upload-Complete: ?0\r\nUpload-Length: 1\r\nContent-Length: 2"),
    ("PUT /a", "Upload-Complete: ?1\r\nUpload-Offset: 5\r\nContent-Length: 1"),
    ("PUT /a", "Upload-Incomplete: ?1\r\nContent-Length: 1"), ("PUT /a", "Upload-Offset: 1\r\nContent-Length: 1"),
    ("PUT /a", "Upload-Length: 2\r\nContent-Length: 1"), ("POST /a", "Tus-Resumable: 1.0.0\r\nUpload-Length: 1"),
    ("POST /a", "Upload-Complete: ?0\r\nUpload-Concat: partial"),
    ("PATCH \(upload)", "Upload-Complete: ?0\r\nUpload-Offset: 0\r\nUpload-Checksum: md5 AAAA"),
    ("HEAD \(upload)", "Upload-Draft-Interop-Version: 6\r\nUpload-Length: 1"),
    ("DELETE \(upload)", "Upload-Draft-Interop-Version: 5\r\nUpload-Offset: 1"),
  ])
  func refusesWhatIsNotClear(line: String, fields: String) {
    #expect(#expect(throws: Failure.self) { _ = try request(line, fields) }?.kind == .badRequest)
  }

  @Test func aWholeValueIsTakenInEveryVersion() throws {
    let third = try request("PUT /a", "Upload-Draft-Interop-Version: 3", "Upload-Incomplete: ?0", "Content-Length: 1")
    let later = try request("PUT /a", "Upload-Draft-Interop-Version: 99", "Upload-Complete: ?1", "Content-Length: 1")
    #expect(third.operationName == "PUT" && later.operationName == "PUT")
  }

  @Test func aRecordKeepsItsTokenBesideTheTerms() throws {
    var record = UploadRecord(.random(), of: try Key([0x61]), partBytes: 1, byteCount: nil)
    record.creationHeaderLines = Array("Content-Type: a/b\r\n".utf8)
    let put = try ValueRequest(record.key, creationHeaderLines: record.creationHeaderLines, now: .fixture)
    #expect(record.admits(token: "any") && record.admits(token: nil))
    record.bind(toToken: "own")
    #expect(record.admits(token: "own") && !record.admits(token: "other") && !record.admits(token: nil))
    #expect(try ValueRequest(record.key, creationHeaderLines: record.creationHeaderLines, now: .fixture) == put)
  }

  @Test func clientsReachNoKeyOfTheNodesOwn() throws {
    #expect(try request("POST /%00kvnode/a", "Upload-Complete: ?0").nodeOnlyRefusal != nil)
    #expect(try request("POST /a", "Upload-Complete: ?0", "Kvnode-Compose: yes").nodeOnlyRefusal != nil)
    #expect(try request("GET /%00kvnode/a?parts").nodeOnlyRefusal != nil)
    #expect(try request("GET /a?upload=1").operationName == "GET")
  }
}
