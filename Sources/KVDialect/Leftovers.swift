import KVCore
import KVHTTP

/// `GET` or `DELETE /?leftovers[&below=PREFIX][&idle=SECONDS]`. The path is `/`, since version 0.1.0 would delete any other.
extension LeftoversRequest {
  /// What a DELETE without `idle=` spares: uploads that are most likely still under way.
  package static let idleSecondsDefault = 3600

  /// The request in a head, or nil if it is about something else.
  init?(_ head: HTTPRequestHead, _ query: HTTPQuery) throws(Failure) {
    guard head.target.path == [HTTPByte.slash], query.parameters.first?.name == Self.parameter,
      head.method == "GET" || head.method == "DELETE"
    else { return nil }
    let frees = head.method == "DELETE"
    var (prefix, idleSeconds): ([UInt8], Int) = ([], frees ? Self.idleSecondsDefault : 0)
    for parameter in query.parameters.dropFirst() {
      if parameter.name == "below" {
        prefix = parameter.value
      } else if parameter.name == "idle",
        let seconds = Int(decimalDigits: String(decoding: parameter.value, as: UTF8.self))
      {
        idleSeconds = seconds
      } else {
        throw Failure(.badRequest, "LEFTOVERS: the query takes below=PREFIX and idle=SECONDS; nothing was done")
      }
    }
    self.init(below: prefix, frees: frees, idleSeconds: idleSeconds)
  }

  /// The head by which a client asks, without any field.
  package var head: HTTPRequestHead {
    let query = Array("\(Self.parameter)&idle=\(idleSeconds)&below=".utf8) + PercentCoding.encode(component: prefix)
    return HTTPRequestHead(method: frees ? "DELETE" : "GET", target: HTTPTarget(key: [], query: query))
  }
}
