import FuzzSupport
import KVCore
import KVFollow
import KVHTTP
import KVLinux
import KVS3

/// The input is a byte that decides how a body is cut into pieces, and the body: a document, a policy, or else chunks of AWS's, a
/// text for a document, and what is kept of an object.
@_cdecl("LLVMFuzzerTestOneInput")
public func fuzz(_ start: UnsafePointer<UInt8>?, _ count: Int) -> CInt {
  let bytes = input(start, count)
  guard let seed = bytes.first else { return 0 }
  let body = Array(bytes.dropFirst())
  if body.first == UInt8(ascii: "<") {
    checkDocument(body)
    return 0
  }
  if body.first == UInt8(ascii: "{") {
    checkPolicy(body)
    return 0
  }
  for isSigned in [false, true] {
    let whole = Outcome(body, isSigned: isSigned, pieceBytes: body.count)
    let cut = Outcome(body, isSigned: isSigned, pieceBytes: Int(seed % 16) + 1)
    require(whole == cut, "it is the same, however it is cut")
  }
  checkWritten(String(decoding: body, as: UTF8.self))
  checkProperties(body)
  mayFail { () throws(CredentialsError) in _ = try S3Credentials(parsing: body) }
  return 0
}

/// What becomes of a body in chunks. All signatures are zeros.
private struct Outcome: Equatable {
  var data: [UInt8] = []
  var trailers = HTTPFields()
  var error: S3Error?

  init(_ body: [UInt8], isSigned: Bool, pieceBytes: Int) {
    do throws(S3Error) {
      var decoder = try decoder(isSigned: isSigned)
      var rest = body[...]
      while !rest.isEmpty {
        var piece = rest.prefix(pieceBytes)
        rest = rest.dropFirst(pieceBytes)
        while !piece.isEmpty { try take(&piece, &decoder) }
      }
      trailers = try decoder.finish()
      require(data.count == decoder.byteCount, "a complete body has the length that was announced")
    } catch {
      require(isOneLine(error.message), "what is wrong is told in one line")
      self.error = error
    }
  }

  private mutating func take(_ piece: inout ArraySlice<UInt8>, _ decoder: inout AWSChunkDecoder) throws(S3Error) {
    switch try decoder.next(piece.span) {
    case .needMore(let framingBytes):
      require(framingBytes == piece.count, "more is needed only once all is used up")
      piece = []
    case .data(let framingBytes, let remainingBytes):
      let part = piece.dropFirst(framingBytes).prefix(remainingBytes)
      data += part
      decoder.advance(dataBytes: part.count)
      piece = piece.dropFirst(framingBytes + part.count)
    case .digest: try decoder.check(digest: [])
    }
  }
}

private func decoder(isSigned: Bool) throws(S3Error) -> AWSChunkDecoder {
  let zeros = String(repeating: "0", count: 64)
  let payload = "STREAMING-\(isSigned ? "AWS4-HMAC-SHA256" : "UNSIGNED")-PAYLOAD-TRAILER"
  let names = "host;x-amz-content-sha256;x-amz-date;x-amz-decoded-content-length;x-amz-trailer"
  let head = HTTPRequestHead(
    method: "PUT", target: HTTPTarget(key: Array("b/k".utf8)),
    fields: [
      "Host": "h", "x-amz-date": "20130524T000000Z", "x-amz-content-sha256": payload,
      "x-amz-decoded-content-length": "3", "x-amz-trailer": "x-amz-checksum-crc32",
      "Authorization":
        "AWS4-HMAC-SHA256 Credential=a/20130524/r/s3/aws4_request,SignedHeaders=\(names),Signature=\(zeros)",
    ])
  let hashes = S3Hashes(
    sha256: { _ in [] }, hmac: { _, _ in [UInt8](repeating: 0, count: 32) },
    hmacSHA1: { _, _ in [UInt8](repeating: 0, count: 20) })
  let now = HTTPDate(secondsSince1970: HTTPDate.seconds(year: 2013, month: 5, day: 24))
  guard let authorization = try S3Authorization(head),
    let decoder = try AWSChunkDecoder(
      head, authorization.payload, authorization.verify(secret: "", head, now: now, hashes))
  else { fatalError("the head announces chunks") }
  return decoder
}

private func checkDocument(_ body: [UInt8]) {
  mayFail { () throws(XMLError) in _ = try XMLDocument.parse(body) }
  guard let document = read(body) else { return }
  mayFail { () throws(S3Error) in _ = try S3Completion(document) }
  mayFail { () throws(S3Error) in _ = try S3Deletions(document, bucket: "bbb") }
  mayFail { () throws(S3Error) in _ = try S3BucketLocation.region(document) }
  mayFail { () throws(S3Error) in _ = try S3PublicAccessBlock(document) }
  checkRules(document)
  checkLocks(document)
  checkAsAnswer(document, body)
  if let list = try? S3AccessList(document) {
    require(read(list.document).flatMap { try? S3AccessList($0) } == list, "a list is read as it was written")
  }
  if let tags = try? S3Tags(document) {
    require(read(tags.document).flatMap { try? S3Tags($0) } == tags, "tags are read as they were written")
  }
}

private let bucket = S3BucketRules(of: "bbb")

/// The rules of a document are the bucket's own, and so are those of the document that is shown for them.
private func checkRules(_ document: XMLElement) {
  var settings = SharedSettings()
  mayFail { () throws(S3Error) in try bucket.setLifecycle(S3Lifecycle(document, for: bucket), in: &settings) }
  mayFail { () throws(S3Error) in try bucket.setCORS(S3CORS(document, for: bucket), in: &settings) }
  require(settings.rules.allSatisfy(bucket.contains), "a bucket sets only its own rules")
  if let shown = try? bucket.lifecycleDocument(settings) {
    require(
      read(shown).flatMap { try? S3Lifecycle($0, for: bucket) }?.rules == settings.rules, "a lifecycle comes back")
  }
  if let shown = try? bucket.corsDocument(settings) {
    require(read(shown).flatMap { try? S3CORS($0, for: bucket) }?.rules == settings.rules, "CORS rules come back")
  }
}

/// What another store answers can be sent on: to that store, and to this cluster.
private func checkAsAnswer(_ document: XMLElement, _ text: [UInt8]) {
  for listsVersions in [false, true] {
    let request = SourceListRequest(bucket: "bbb", prefix: [], listsVersions: listsVersions)
    guard let page = try? SourcePage(document, answering: request) else { continue }
    require(page.next?.target != request.target, "the next page is another one")
    for version in page.versions {
      _ = (HTTPTarget(s3: version.key), ["If-Match": version.fingerprint.entityTag ?? ""] as HTTPFields)
    }
    guard let current = page.versions.last(where: { !$0.fingerprint.isMarker }) else { continue }
    require(page.versions.corrected(byCurrent: current).agrees(withCurrent: current), "a corrected history agrees")
  }
  var settings = BucketSettings(of: "bbb")
  for kind in BucketSettings.Kind.allCases { try? settings.add(kind, text, document) }
  require(settings.losses.allSatisfy(isOneLine), "a loss is told in one line")
  require(settings.settings.values.allSatisfy { read($0.document) != nil }, "a setting can be read again")
  require(settings.settings.values.flatMap(\.prerequisites).allSatisfy(bucket.contains), "an ID names no other bucket")
  let upkeep = SettingsUpkeep(source: settings, target: settings, copied: Set(settings.lines()))
  require(upkeep.changes.isEmpty, "equal settings need no change")
}

/// What is shown of a lock or of a bucket's versioning means the same.
private func checkLocks(_ document: XMLElement) {
  let now = HTTPDate(secondsSince1970: 0)
  mayFail { () throws(S3Error) in _ = try S3VersioningChange(versioning: document) }
  mayFail { () throws(S3Error) in _ = try VersionLock.Change(of: .legalHold, document, now: now) }
  if let change = try? VersionLock.Change(of: .retention, document, now: now), case .retention(let retention?) = change
  {
    let shown = (try? VersionLock(retention).document(of: .retention)).flatMap(read)
    require(shown.flatMap { try? VersionLock.Change(of: .retention, $0, now: now) } == change, "a retention comes back")
  }
  guard let change = try? S3VersioningChange(locks: document) else { return }
  var settings = SharedSettings()
  bucket.enableObjectLock(name: "name", in: &settings)
  mayFail { () throws(S3Error) in try bucket.change(change, name: "name", in: &settings) }
  let shown = (try? bucket.locksDocument(settings)).flatMap(read)
  require(shown.flatMap { try? S3VersioningChange(locks: $0) } == change, "a default retention comes back")
}

private func checkPolicy(_ text: [UInt8]) {
  var settings = SharedSettings()
  mayFail { () throws(S3Error) in
    settings.replaceRules(where: { _ in false }, by: try S3BucketPolicy(text, for: bucket).rules)
  }
  require(settings.rules.allSatisfy(bucket.contains), "a bucket opens only its own keys")
  guard let shown = try? bucket.policyDocument(settings), shown.count <= S3BucketPolicy.bytesMax else { return }
  let again = (try? S3BucketPolicy(shown, for: bucket, present: settings.rules))?.rules ?? []
  let grants = { (rules: [PrefixRule]) in rules.map { Grant($0.publicAccess?.permissions ?? [], prefix: $0.prefix) } }
  require(grants(again) == grants(settings.rules), "the policy that is shown opens the same")
}

private func read(_ document: [UInt8]) -> XMLElement? { try? XMLDocument.parse(document) }

/// No text can be taken for an element, and each that XML can hold comes back.
private func checkWritten(_ text: String) {
  let error = S3Error(.noSuchKey, text, details: [.key: text])
  let document = read(error.document(resource: "/", requestID: "1", nodeName: "node1"))
  require(document?.children.count == 6, "an error can be parsed, and a text adds no element")
  let canBeHeld = text.unicodeScalars.allSatisfy { scalar in
    scalar.value >= 0x20 ? scalar.value & 0xFFFE != 0xFFFE : ["\t", "\n", "\r"].contains(scalar)
  }
  guard canBeHeld else { return }
  require(document?["Message"].map { Array($0.text.utf8) } == Array(text.utf8), "a text is read as it was written")
}

private func checkProperties(_ text: [UInt8]) {
  let properties = S3Properties(decoding: HTTPFields.text(text[...]))
  // What is escaped may have three times the length.
  guard 3 * text.count <= S3Properties.bytesMax, let encoded = try? properties.encoded() else { return }
  require(S3Properties(decoding: encoded) == properties, "properties are read as they were written")
}
