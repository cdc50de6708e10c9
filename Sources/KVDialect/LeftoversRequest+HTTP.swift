import KVCore
import KVHTTP

/// The HTTP form of the request: `GET` or `DELETE /?leftovers[&below=PREFIX][&idle=SECONDS]`.
extension LeftoversRequest {
  /// The default of `idle=` for DELETE. It spares uploads that are probably still in progress.
  package static let idleSecondsDefault = 3600

  /// Parses the request. Returns nil if the head is another kind of request.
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
    self.init(below: prefix, freesSpace: frees, idleSeconds: idleSeconds)
  }

  /// The request head that a client sends, without header fields.
  package var head: HTTPRequestHead {
    let query = Array("\(Self.parameter)&idle=\(idleSeconds)&below=".utf8) + PercentCoding.encode(component: prefix)
    return HTTPRequestHead(method: freesSpace ? "DELETE" : "GET", target: HTTPTarget(key: [], query: query))
  }
}
