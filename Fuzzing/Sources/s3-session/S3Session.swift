import FuzzSupport
import KVCore
import KVHTTP
import KVS3

/// The input is a session policy, the body of an STS call, a session token, and the authenticated bytes of one.
@_cdecl("LLVMFuzzerTestOneInput")
public func fuzz(_ start: UnsafePointer<UInt8>?, _ count: Int) -> CInt {
  let bytes = input(start, count)
  mayFail { () throws(S3Error) in checkIssued(try SessionPolicy(bytes)) }
  mayFail { () throws(S3Error) in
    let head = HTTPRequestHead(method: "POST", target: HTTPTarget(key: []))
    _ = try STSRequest(STSRequest.parameters(head, body: bytes))
  }
  checkToken(bytes[...].text)
  checkToken("kvnode.session." + Base64.encode(bytes + zeroCode))
  return 0
}

/// Every authentication code is zero, so that the fuzzer reaches what a parent's holder could forge.
private let zeroCode = [UInt8](repeating: 0, count: 32)
private let hashes = S3Hashes(sha256: { _ in [] }, hmac: { _, _ in zeroCode }, hmacSHA1: { _, _ in [] })
private let requests = [
  PolicyRequest("GetObject", bucket: "bbb", key: Array("a/k".utf8)),
  PolicyRequest("ListBucket", bucket: "bbb", context: [.prefix: Array("a/".utf8)]),
]

private func checkIssued(_ policy: SessionPolicy) {
  let session = Session(
    accessKeyID: "ASIA", parent: "app", parentRevision: 0, name: "job", expiration: HTTPDate(secondsSince1970: 0),
    policy: policy)
  let text = SessionToken(session, parentSecret: "", hashes).text
  let carried = mustSucceed("an issued token is accepted") { () throws(S3Error) in
    try SessionToken(parsing: text)?.session(parentSecret: "", hashes)?.policy
  }
  require(requests.allSatisfy { carried?.allows($0) == policy.allows($0) }, "a token carries the same permissions")
  require(policy.ignoredStatements.allSatisfy(isOneLine), "an ignored statement is explained in one line")
}

private func checkToken(_ text: String) {
  mayFail { () throws(S3Error) in
    guard let token = try SessionToken(parsing: text) else { return }
    require(token.text == text, "a token has only one spelling")
    guard let session = try token.session(parentSecret: "", hashes) else { return }
    require(session.parent.utf8.elementsEqual(token.parent.utf8), "the parent that verifies is the one that acts")
    require(isOneLine(session.name + session.accessKeyID + session.expiration.timestamp), "a session can be logged")
  }
}
