import FuzzSupport
import KVCore
import KVDialect
import KVHTTP

/// The input is the line ahead of a request in the classic dialect, without its LF, and the value of Authorization.
@_cdecl("LLVMFuzzerTestOneInput")
public func fuzz(_ start: UnsafePointer<UInt8>?, _ count: Int) -> CInt {
  let bytes = input(start, count)
  checkLine(bytes)
  if let shown = credential([bytes]) {
    check(shown)
    // What is in the input besides may not come twice, as Content-Length, or be too long then: no request at all.
    if let both = credential([bytes, bytes]) {
      guard case .unusable = both else { fatalError("not true: two of them are none") }
    }
  }
  return 0
}

/// What a request shows with those values; nil where it is none.
private func credential(_ values: [[UInt8]]) -> Credential? {
  let fields = values.flatMap { Array("\r\nAuthorization: ".utf8) + $0 }
  let bytes = Array("GET /key HTTP/1.1\r\nHost: a".utf8) + fields + Array("\r\n\r\n".utf8)
  guard case .head(let head, bytes.count)? = try? HTTPRequestHead.parse(bytes.span, limits: .forClientRequests) else {
    return nil
  }
  return Credential(head.fields)
}

private func checkLine(_ line: [UInt8]) {
  let isMeant = line.starts(with: "AUTH".utf8) || line.first == UInt8(ascii: " ")
  do throws(Failure) {
    guard let shown = try ClassicDialect.credential(line: line[...]) else { return }
    guard isMeant, case .token(let text, nil) = shown else { fatalError("not true: a line AUTH shows a token") }
    require(!text.isEmpty && !text.utf8.contains(UInt8(ascii: " ")), "a token is one word")
    guard text.utf8.allSatisfy({ (0x21...0x7E).contains($0) }) else { return }
    let inHTTP = credential([Array("Bearer \(text)".utf8)])
    require(inHTTP == nil || inHTTP == shown, "a token is the same in both dialects")
  } catch {
    require(isMeant && error.kind == .badRequest, "a line AUTH without a token is the client's mistake")
    checkTold(error)
  }
}

private func check(_ shown: Credential) {
  switch shown {
  case .none: fatalError("not true: whoever shows something is not taken for nobody")
  case .pass: fatalError("not true: a pass comes in a query, and none was shown")
  case .unusable(let reason): checkTold(Failure(.unauthorized, "GET key: \(reason)"))
  case .token(_, nil): break
  case .token(let text, let name?):
    require(!name.isEmpty && !name.utf8.contains(UInt8(ascii: ":")), "a name ends at the first colon")
    let again = credential([Array("BASIC \(Base64.encode(Array("\(name):\(text)".utf8)))".utf8)])
    require(again == nil || again == shown, "written anew, it is the same")
  }
}
