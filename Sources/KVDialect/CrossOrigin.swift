import KVCore
import KVHTTP

/// What browsers are told about scripts of other sites (Fetch Standard, section 3.2), and which names of this node they may
/// use. All of it is off unless `[HTTP]` or a rule says otherwise. Every request asks for it, so it is made once.
package final class CrossOrigin: Sendable {
  /// How long a browser may remember what it was told.
  private static let maxAgeSeconds = 600
  private static let sandbox = (name: "Content-Security-Policy", value: "sandbox")
  /// What keeps all but the page itself apart from it.
  private static let apart: HTTPFields = [sandbox.name: sandbox.value, "X-Content-Type-Options": "nosniff"]
  /// What scripts may read. The last stands for all fields, as those of a value may have any name; browsers heed it as long as no
  /// cookies go along, and older ones only know the others.
  private static let exposed =
    "ETag, Content-Range, Accept-Ranges, Content-Encoding, Content-Disposition, Retry-After, Repr-Digest, *"

  private let settings: HTTPSettings
  /// Those of `AllowedOrigins=`, as browsers write them.
  private let listedOrigins: [String]
  /// Their names are known to be this cluster's.
  private let peers: [Peer]
  private let nodeName: String
  /// Clients of S3 write a bucket before it.
  private let domain: String?
  /// Nil if there are none.
  private let rules: OriginRules?

  /// What a configuration and the rules of the cluster say of it.
  package init(_ configuration: Configuration, _ shared: SharedSettings = SharedSettings()) {
    (settings, peers, nodeName) = (configuration.http, configuration.peers, configuration.nodeName)
    (domain, listedOrigins) = (configuration.s3.domain, configuration.http.allowedOrigins.map(withoutDefaultPort))
    rules = OriginRules(shared, domain: domain)
  }

  /// Whether there is a page for browsers.
  package var servesPage: Bool { settings.servesPage }

  /// The fields that a response to the request gets besides. Where there is a page, all else that a browser shows is kept
  /// apart from it: a value may be HTML, and must not act for the user of the page, nor see the user's token. A bucket's
  /// host name is another origin, where the page is never served.
  package func fields(for head: HTTPRequestHead, isS3: Bool = false) -> HTTPFields {
    var fields = fieldsByRules(head, isS3: isS3) ?? fieldsForScripts(head, isS3: isS3)
    guard servesPage, !isS3 || domain.flatMap(head.bucketInHost) == nil else { return fields }
    if NodeRequest.isForPage(head) { fields.append("Vary", "Accept") }
    if NodeRequest(page: head) == nil { fields.append(contentsOf: Self.apart) }
    return fields
  }

  /// The fields without the sandbox, if the response must not have one. Browsers show no PDF in a sandbox, and its scripts have no
  /// origin. After a 304 they keep what the value came with.
  static func withoutNeedlessSandbox(_ fields: HTTPFields, for response: HTTPResponseHead) -> HTTPFields {
    guard fields.contains(sandbox.name), response.status == 304 || isPDF(response.fields) else { return fields }
    return fields.selected { name, _ in !name.startsIgnoringCase(with: "content-security-policy") }
  }

  /// Of several types, browsers take the last.
  private static func isPDF(_ fields: HTTPFields) -> Bool {
    guard let type = fields["Content-Type"], type.utf8.span.startsIgnoringCase(with: "application/pdf") else {
      return false
    }
    let rest = type.utf8.dropFirst("application/pdf".utf8.count).drop { $0 == HTTPByte.space }
    return fields.all("Content-Type").count == 1 && rest.first ?? HTTPByte.semicolon == HTTPByte.semicolon
      && !rest.contains(HTTPByte.comma)
  }

  /// Whether `AllowedOrigins=` allows the request's origin everything.
  private func isListed(_ head: HTTPRequestHead) -> Bool {
    guard let origin = head.fields["Origin"] else { return false }
    return listedOrigins.contains("*") || listedOrigins.contains(origin.lowercased())
  }

  /// The rules that decide about a request; nil if `AllowedOrigins=` does.
  private func decidingRules(_ head: HTTPRequestHead, isS3: Bool) -> [AllowedOrigins]? {
    guard let found = rules?.rules(for: head, isS3: isS3), !found.isEmpty, !isListed(head) else { return nil }
    return found
  }

  private func fieldsByRules(_ head: HTTPRequestHead, isS3: Bool) -> HTTPFields? {
    guard let found = decidingRules(head, isS3: isS3) else { return nil }
    var fields = found.first(allowing: head)?.fields(for: head, isSigned: head.isSignedURL(isS3: isS3)) ?? [:]
    // Also without an origin: a cache must not give that response to a script.
    fields.append(
      "Vary", head.isPreflight ? "Origin, Access-Control-Request-Method, Access-Control-Request-Headers" : "Origin")
    return fields
  }

  /// Whether it is a preflight that a rule allows, which S3 answers with 200. Refuses one that the rules for its key do not allow.
  package func checkPreflight(_ head: HTTPRequestHead) throws(Failure) -> Bool {
    guard rules != nil, head.isPreflight, let origin = head.fields["Origin"],
      let found = decidingRules(head, isS3: true)
    else { return false }
    guard found.first(allowing: head) == nil else { return true }
    let quoted = HTTPSyntaxError.quote(Array(origin.utf8).span)
    throw Failure(.forbidden, "no rule allows pages of \(quoted) this method with these headers (kvctl rule list)")
  }

  private func fieldsForScripts(_ head: HTTPRequestHead, isS3: Bool) -> HTTPFields {
    guard !listedOrigins.isEmpty else { return [:] }
    guard let origin = head.fields["Origin"] else { return ["Vary": "Origin"] }
    guard isListed(head) else { return ["Vary": "Origin"] }
    let takesCredentials = head.isSignedURL(isS3: isS3) && listedOrigins.contains(origin.lowercased())
    var fields = HTTPFields(allowing: origin, isAny: listedOrigins.contains("*"), takesCredentials: takesCredentials)
    fields.append("Vary", "Origin")
    fields.append("Access-Control-Expose-Headers", Self.exposed)
    guard head.isPreflight else { return fields }
    // S3 and resumable uploads have further ones.
    fields.append("Access-Control-Allow-Methods", "\(HTTPDialect.methods), POST, PATCH")
    let wanted = head.fields.all("Access-Control-Request-Headers").filter { !$0.isEmpty }.joined(separator: ", ")
    if !wanted.isEmpty { fields.append("Access-Control-Allow-Headers", wanted) }
    fields.append("Access-Control-Max-Age", "\(Self.maxAgeSeconds)")
    return fields
  }

  /// Why the name that a request was sent to does not count as this node's; nil if it does. A site may give its own name this
  /// node's address, and its scripts then pass for ones of the node's. An address cannot be given away so.
  package func refusalOfHost(_ head: HTTPRequestHead) -> Failure? {
    // A request with a key may use any name, and the browser asks first. No script can send or read that question.
    guard !settings.allowedHosts.isEmpty || servesPage, !head.isPreflight else { return nil }
    return head.fields["Host"].flatMap(refusalOfHost)
  }

  /// Refuses what another site's page would change. Browsers ask beforehand whether it may, but for requests as forms make them;
  /// and there are such in the dialect of S3. A form is checked again once its key is known.
  package func checkOrigin(_ head: HTTPRequestHead, formKey: Key? = nil) throws(Failure) {
    guard isForeignChange(head) else { return }
    let found = formKey.map { rules?.rules(for: .init(keys: $0.bytes)) } ?? rules?.rules(for: head, isS3: true)
    guard found?.first(allowing: head) == nil else { return }
    throw refusal(head)
  }

  /// Refuses a change in plain HTTP whose preflight was allowed only because its key is the name of a bucket.
  package func checkPlainOrigin(_ head: HTTPRequestHead) throws(Failure) {
    guard let rules, isForeignChange(head), rules.rules(for: head, isS3: true).first(allowing: head) != nil,
      rules.rules(for: head, isS3: false).first(allowing: head) == nil
    else { return }
    throw refusal(head)
  }

  /// Whether a page of a site that `AllowedOrigins=` does not name would change something.
  private func isForeignChange(_ head: HTTPRequestHead) -> Bool {
    guard !["GET", "HEAD", "OPTIONS"].contains(head.method), let origin = head.fields["Origin"]?.lowercased() else {
      return false
    }
    let isOwn = head.fields["Host"].map {
      withoutDefaultPort(origin) == withoutDefaultPort("\(origin.prefix { $0 != ":" })://\($0.lowercased())")
    }
    return isOwn != true && !isListed(head)
  }

  private func refusal(_ head: HTTPRequestHead) -> Failure {
    let quoted = HTTPSyntaxError.quote(Array((head.fields["Origin"] ?? "").lowercased().utf8).span)
    return Failure(.forbidden, "pages of \(quoted) may change nothing here (AllowedOrigins=)")
  }

  /// The same for a name, whatever the settings say about checking it.
  package func refusalOfHost(_ host: String) -> Failure? {
    let name = Self.name(of: host)
    if Self.isNobodys(host) { return nil }
    let isOfDomain = domain.map { name == $0 || name.hasSuffix(".\($0)") } ?? false
    guard !settings.allowedHosts.contains(name), !isOfNode(name), !isOfDomain else { return nil }
    let quoted = HTTPSyntaxError.quote(Array(host.utf8).span)
    let remedy = "show a key, or add the name there or with kvctl cert renew --name"
    return Failure(.forbidden, "the host \(quoted) is not one of this node's (AllowedHosts=): \(remedy)")
  }

  /// Why a request cannot be a node's: it was sent to a bucket's host name, under which stored scripts run.
  package func refusalOfBucketHost(_ head: HTTPRequestHead) -> Failure? {
    guard domain.flatMap(head.bucketInHost) != nil, let host = head.fields["Host"], !isOfNode(Self.name(of: host))
    else { return nil }
    return Failure(.forbidden, "nodes do not ask under the host name of a bucket")
  }

  private func isOfNode(_ name: String) -> Bool {
    name == nodeName.lowercased()
      || peers.contains { peer in
        if case .name(let peerName) = peer.address.host, peerName.lowercased() == name { return true }
        return peer.name.lowercased() == name
      }
  }

  /// Whether it is an address, or localhost: no site can have that for its name.
  package static func isNobodys(_ host: String) -> Bool {
    let name = name(of: host)
    return IPAddress(name[...]) != nil || name == "localhost"
  }

  /// The host without its port, in lower case, without the brackets of an IPv6 address or the dot at the end of a name.
  private static func name(of host: String) -> String {
    if host.hasPrefix("["), let end = host.firstIndex(of: "]") { return String(host[..<end].dropFirst()) }
    let name = host.prefix { $0 != ":" }.lowercased()
    return name.hasSuffix(".") ? String(name.dropLast()) : name
  }
}
