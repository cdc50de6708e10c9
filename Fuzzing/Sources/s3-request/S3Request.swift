import FuzzSupport
import KVCore
import KVHTTP
import KVS3

/// The input is the head of a request, signed or not. The hash functions are stubs that return zeros: the fuzzer can
/// still reach the checks behind a valid signature, and it runs fast.
@_cdecl("LLVMFuzzerTestOneInput")
public func fuzz(_ start: UnsafePointer<UInt8>?, _ count: Int) -> CInt {
  let bytes = input(start, count)
  guard case .head(let head, _) = try? HTTPRequestHead.parse(bytes.span) else { return 0 }
  mayFail { () throws(S3Error) in
    guard let request = try S3Request(try head.withFieldsOfURL(), domain: "s3") else { return }
    try checkNames(request)
    try checkOlderSignature(head, request)
  }
  mayFail { () throws(S3Error) in _ = try S3ChecksumRequest(try head.withChecksumsOfURL { _ in [] })?.uploadKind() }
  mayFail { () throws(S3Error) in
    let tags = try S3Tags(head).tags
    require(try S3Tags(tags.reversed()).tags == tags, "tags have one order")
  }
  mayFail { () throws(S3Error) in _ = try VersionLock(s3: head.fields, now: HTTPDate(secondsSince1970: 0)) }
  require(!S3Conditions.ofObject(head).contains(prefix: "x-amz-"), "conditions are HTTP's")
  mayFail { () throws(S3Error) in try checkSignature(head) }
  return 0
}

private func checkNames(_ request: S3Request) throws(S3Error) {
  guard let bucket = request.bucket else { return }
  try mustBeKey(Array("\(bucket)/".utf8) + (request.key ?? []))
  if case .copyObject(let copy) = request.action { try mustBeKey(Array("\(copy.bucket)/".utf8) + copy.key) }
}

private func mustBeKey(_ bytes: [UInt8]) throws(S3Error) {
  _ = mustSucceed("bucket and object make a key") { () throws(KeyError) in try Key(bytes) }
}

/// Every signature of zeros is good.
private let hashes = S3Hashes(
  sha256: { _ in [] }, hmac: { _, _ in [UInt8](repeating: 0, count: 32) },
  hmacSHA1: { _, _ in [UInt8](repeating: 0, count: 20) })

private func checkSignature(_ head: HTTPRequestHead) throws(S3Error) {
  guard let authorization = try S3Authorization(head) else { return }
  let now = HTTPDate(secondsSince1970: HTTPDate.seconds(year: 2013, month: 5, day: 24))
  _ = try authorization.verify(secret: "", head, now: now, hashes)
  var other = head
  other.fields.append("x-amz-another", "1")
  do throws(S3Error) {
    _ = try authorization.verify(secret: "", other, now: now, hashes)
    require(head.fields.contains("x-amz-another") || signs(head, "x-amz-another"), "all of S3's fields are signed")
  } catch {
    require(error.code == .accessDenied, "a field that is not signed is refused")
  }
}

private func checkOlderSignature(_ head: HTTPRequestHead, _ request: S3Request) throws(S3Error) {
  guard let signature = try S3SignatureVersion2(head) else { return }
  try signature.verify(secret: "", hostBucket: request.hostBucket, now: HTTPDate(secondsSince1970: 0), hashes)
}

private func signs(_ head: HTTPRequestHead, _ name: String) -> Bool {
  String(decoding: head.encoded(), as: UTF8.self).lowercased().contains(name)
}
