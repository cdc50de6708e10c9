import FuzzSupport
import KVCore
import KVHTTP
import KVS3

/// The input is a byte that decides how a body is cut into pieces, and the body: a form with the boundary `b`, or else the
/// policy of one.
@_cdecl("LLVMFuzzerTestOneInput")
public func fuzz(_ start: UnsafePointer<UInt8>?, _ count: Int) -> CInt {
  let bytes = input(start, count)
  guard let seed = bytes.first else { return 0 }
  let body = Array(bytes.dropFirst())
  if body.first == UInt8(ascii: "{") {
    mayFail { () throws(S3Error) in try checkPolicy(body) }
    return 0
  }
  let whole = Outcome(body, pieceBytes: max(body.count, 1))
  let cut = Outcome(body, pieceBytes: Int(seed % 16) + 1)
  require(whole.error == cut.error, "what is wrong is the same, however it is cut")
  guard whole.error == nil, let decoder = whole.decoder else { return 0 }
  require(whole.file == cut.file && decoder.fields == cut.decoder?.fields, "it is the same, however it is cut")
  mayFail { () throws(S3Error) in
    let form = try S3Form(decoder, bucket: "bbb")
    require(try S3Request(try form.head()).key == form.key, "it comes to a PUT of its key")
    _ = try S3FormAuthorization(form)
  }
  return 0
}

/// What becomes of a form.
private struct Outcome {
  var decoder: S3FormDecoder?
  var file: [UInt8] = []
  var error: S3Error.Code?

  init(_ body: [UInt8], pieceBytes: Int) {
    do throws(S3Error) {
      var decoder = try newDecoder()
      for start in stride(from: 0, to: body.count, by: pieceBytes) {
        try decoder.decode(Array(body[start..<min(start + pieceBytes, body.count)]), to: &file)
      }
      try decoder.finish()
      self.decoder = decoder
    } catch {
      require(isOneLine(error.message), "what is wrong is told in one line")
      self.error = error.code
    }
  }
}

private func newDecoder() throws(S3Error) -> S3FormDecoder {
  try S3FormDecoder(
    HTTPRequestHead(
      method: "POST", target: HTTPTarget(key: Array("bbb".utf8)),
      fields: ["Content-Type": "multipart/form-data; boundary=b"]))
}

private func checkPolicy(_ document: [UInt8]) throws(S3Error) {
  let policy = try S3PostPolicy(Array(Base64.encode(document).utf8))
  var (decoder, file) = (try newDecoder(), [UInt8]())
  let part = "--b\r\nContent-Disposition: form-data; name="
  try decoder.decode(Array("\(part)key\r\n\r\nk\r\n\(part)file\r\n\r\n".utf8), to: &file)
  try policy.check(try S3Form(decoder, bucket: "bbb"), now: HTTPDate(secondsSince1970: 0))
}
