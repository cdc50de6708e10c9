import KVCore
import KVDialect
import KVHTTP
import KVLinux
import KVReplica
import KVWire
import Logging

/// Serves the admin port, for monitoring and for administrators on this host. It speaks HTTP: GET and HEAD, and POST
/// for commands.
struct AdminConnection: Sendable {
  private static let headerTimeout = Duration.seconds(10)

  let health: Health
  let notices: Notices
  let metrics: MetricsPage
  let nodeInfo: NodeInfo
  /// Executes a command, and returns the text of its result.
  let execute: @Sendable (AdminCommand) async throws(Failure) -> String
  let current: CurrentCluster
  let access: AccessControl
  let certificate: ServerCertificate
  let logger: Logger

  /// Serves the requests of one connection until the client leaves or is idle for too long.
  func serve(_ stream: consuming Stream, _ place: consuming ConnectionPermit) async {
    if let context = certificate.context {
      let deadline = Instant.after(Self.headerTimeout)
      do { try await stream.acceptTLS(context, until: deadline, by: place.interrupter) } catch { return }
    }
    var keepAlive = true
    while keepAlive {
      let parsed: Result<HTTPRequestHead, HTTPSyntaxError>?
      do throws(StreamError) {
        parsed = try await HeadReader(interrupter: place.interrupter)
          .request(from: &stream, within: .fromFirstByte(Self.headerTimeout))
      } catch {
        // A monitor that stalls or disconnects will ask again, and nothing depends on this connection.
        return
      }
      guard let parsed else { return }
      guard place.assignRole(asPeer: false) else { return }
      let isOwnHost = stream.isOwnHost(stream.peer?.address)
      let (page, includesBody) = await answer(parsed, stream, isOwnHost: isOwnHost, &keepAlive)
      if certificate.isOutdated(stream) { keepAlive = false }
      guard (try? await stream.send(page.encoded(keepAlive: keepAlive, includesBody: includesBody))) != nil else {
        return
      }
      await IOExecutor.yield()
    }
    await stream.closeGracefully(by: place.interrupter)
  }

  private func answer(
    _ parsed: Result<HTTPRequestHead, HTTPSyntaxError>, _ stream: borrowing Stream, isOwnHost: Bool,
    _ keepAlive: inout Bool
  ) async -> (AdminPage, includesBody: Bool) {
    do throws(HTTPSyntaxError) {
      let head = try parsed.get()
      keepAlive = try head.bodyFraming() == .none && head.keepAlive
      let refusal = await access.refusal(
        ofAdmin: Self.requiredPermission(of: head), String(decoding: head.target.path, as: UTF8.self),
        Credential(head.fields),
        over: stream, isOwnHost: isOwnHost, current.value)
      if let refusal { return (AdminPage(refusal), head.method != "HEAD") }
      let caller = AccessControl.caller(Credential(head.fields), over: stream, current.value.access)
      if head.method == "POST" {
        return (
          try await serveCommand(
            head, by: caller.author(at: stream.peer?.address, current.value), isOwnHost: isOwnHost), true
        )
      }
      return (await page(head, for: caller), head.method != "HEAD")
    } catch {
      keepAlive = false
      return (AdminPage(status: error.status, text: "\(error)\n"), true)
    }
  }

  /// Returns the permission that a request requires. Any client may check the health. A command can lose values, so it
  /// requires the permission to delete them.
  private static func requiredPermission(of head: HTTPRequestHead) -> RequiredPermission? {
    if head.method == "POST" { return RequiredPermission(.delete) }
    // The web page contains nothing that needs protection, and prompts for an access key itself.
    let isPage = head.target.path == [HTTPByte.slash] && head.target.query == nil
    return isPage || head.target.path == Array("/healthz".utf8) ? nil : RequiredPermission(.status)
  }

  private func page(_ head: HTTPRequestHead, for caller: Caller) async -> AdminPage {
    guard head.method == "GET" || head.method == "HEAD" else {
      return AdminPage(status: 405, text: "only GET and HEAD, and POST for orders\n")
    }
    switch String(decoding: head.target.path, as: UTF8.self) {
    case "/healthz":
      let reason = health.stopReason ?? health.verdict.reason
      let lines = [reason ?? "ok"] + (Self.isVerbose(head.target) ? problems.map(\.line) : [])
      return AdminPage(status: reason == nil ? 200 : 503, text: lines.map { "\($0)\n" }.joined())
    case "/metrics":
      return AdminPage(
        status: 200, contentType: "text/plain; version=0.0.4; charset=utf-8", text: metrics.text())
    case "/status": return await answer(.cluster, to: head)
    case "/layout": return await answer(.layout(isBinary: false), to: head)
    case "/" where head.target.query == Array("client".utf8):
      var object = JSONObject()
      if let name = caller.name { object.add("name", name) }
      return AdminPage(status: 200, contentType: "application/json", text: "\(object)\n")
    case "/":
      // The web page sends the same queries here as to the client port.
      guard let query = try? HTTPQuery(head.target.query), let request = NodeRequest(head, query) else { break }
      return await answer(request, to: head)
    default: break
    }
    return AdminPage(status: 404, text: "no such page; there are /, /healthz, /metrics, /status and /layout\n")
  }

  private var problems: [Problem] {
    notices.problems
      + nodeInfo.ownStatus.currentStatus(current.value).problems.filter { $0.disk != nil || $0.code == .diskUnused }
  }

  /// Returns whether the request also asks for problems that do not make the node unhealthy. They are omitted by
  /// default, because monitors compare the response with `ok`.
  private static func isVerbose(_ target: HTTPTarget) -> Bool {
    (try? HTTPQuery(target.query))?.parameters.contains { $0.name == "verbose" } ?? false
  }

  /// Serves a request that may come from a browser. A site that has pointed its own name at this host's address (DNS
  /// rebinding) is refused. A browser is recognized by `Accept-Language`, which scripts cannot suppress, unlike its
  /// other identifying fields.
  private func answer(_ request: NodeRequest, to head: HTTPRequestHead) async -> AdminPage {
    let cluster = current.value
    if let host = head.fields["Host"], head.fields.contains("Accept-Language") || head.fields.contains("Origin") {
      if let refusal = cluster.crossOrigin.refusalOfHost(host) { return AdminPage(refusal) }
    }
    switch await nodeInfo.answer(request, cluster) {
    case .text where request == .welcome:
      let http = cluster.configuration.http
      let port = cluster.configuration.listen.first?.port
      let text = nodeInfo.page.text(values: http.servesPage ? port.map { .atPort($0) } ?? .nowhere : .nowhere)
      return AdminPage(status: 200, text: String(decoding: text, as: UTF8.self), fields: nodeInfo.page.fields)
    case .json(let text):
      return AdminPage(status: 200, contentType: "application/json", text: "\(String(decoding: text, as: UTF8.self))\n")
    case .failure(let failure): return AdminPage(failure)
    default: return AdminPage(status: 404, text: "this is answered by the port for clients\n")
    }
  }
}

/// Administrative commands, such as `POST /layout/force?lost=NAME`.
extension AdminConnection {
  /// The field that every command must carry. A script in a browser can send it only after a preflight, which is
  /// refused, or if its site has pointed its own name at this host's address, which is why commands are not accepted
  /// under arbitrary host names.
  private static let commandField = "Kvnode-Order"

  private func serveCommand(_ head: HTTPRequestHead, by author: AdministrativeChange.Author, isOwnHost: Bool)
    async throws(HTTPSyntaxError) -> AdminPage
  {
    let path = String(decoding: head.target.path, as: UTF8.self)
    guard AdminCommand.syntaxes[path] != nil, let name = path.split(separator: "/").last.map(String.init) else {
      return AdminPage(status: 405, text: "POST is for \(AdminCommand.syntaxes.keys.sorted().listed) alone\n")
    }
    guard isOwnHost, head.fields["Host"].map(CrossOrigin.isAddressOrLocalhost) ?? false else {
      return AdminPage(status: 403, text: "orders are taken from this host alone, by its address or as localhost\n")
    }
    guard head.fields[Self.commandField] == name else {
      return AdminPage(status: 403, text: "an order needs the field \(Self.commandField): \(name)\n")
    }
    let (query, before) = (try HTTPQuery(head.target.query), "layout \(current.value.topology.layoutVersion ?? 0)")
    let arguments = query.parameters.map { " \(String(decoding: PercentCoding.encode($0.value), as: UTF8.self))" }
    let change = { (outcome: String) in
      let subject = "the cluster by the order \(path.split(separator: "/").joined(separator: " "))\(arguments.joined())"
      return AdministrativeChange(subject, before: before, after: PrintableText.sanitize(outcome.utf8))
    }
    do throws(Failure) {
      let text = try await execute(try AdminCommand(path, query))
      logger.record(change(text), by: author)
      return AdminPage(status: 200, text: "\(text)\n")
    } catch {
      if error.isServerError { logger.record(change(error.message), by: author, isCertain: false) }
      return AdminPage(error)
    }
  }
}

/// A complete response of the admin port.
struct AdminPage: Equatable {
  let status: Int
  let text: String
  private let fields: HTTPFields

  init(status: Int, text: String, fields: HTTPFields) { (self.status, self.text, self.fields) = (status, text, fields) }

  init(status: Int, contentType: String = "text/plain; charset=utf-8", text: String) {
    self.init(status: status, text: text, fields: ["Content-Type": contentType])
  }

  init(_ failure: Failure) {
    var fields: HTTPFields = ["Content-Type": "text/plain; charset=utf-8"]
    if let code = failure.codeHeaderValue { fields.append(PeerProtocol.errorCodeField, code) }
    self.init(status: failure.kind.rawValue, text: "\(Token.masked(failure.message))\n", fields: fields)
  }

  /// Returns the response's bytes as they are sent.
  func encoded(keepAlive: Bool, includesBody: Bool) -> [UInt8] {
    var fields = fields
    fields.append("Content-Length", "\(text.utf8.count)")
    fields.append("Cache-Control", "no-store")
    if status == 405 { fields.append("Allow", "GET, HEAD, POST") }
    if status == 401 { for challenge in Credential.challenges { fields.append("WWW-Authenticate", challenge) } }
    if !keepAlive { fields.append("Connection", "close") }
    return HTTPResponseHead(status: status, fields: fields).encoded() + (includesBody ? Array(text.utf8) : [])
  }
}
