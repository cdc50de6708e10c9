import KVCore
import KVHTTP

/// The node's policy for browsers: what scripts of other sites may do (CORS; Fetch Standard, section 3.2), and which
/// host names requests may use. Everything is off unless `[HTTP]` or a rule enables it. Every request consults the
/// policy, so one instance is built and shared.
package final class CrossOrigin: Sendable {
  /// How long a browser may cache a preflight response.
  private static let maxAgeSeconds = 600
  private static let sandbox = (name: "Content-Security-Policy", value: "sandbox")
  /// The header fields that isolate all other responses from the node's web page.
  private static let isolationFields: HTTPFields = [sandbox.name: sandbox.value, "X-Content-Type-Options": "nosniff"]
  /// The response headers that scripts may read. `*` covers a value's own fields, which may have any name. Browsers
  /// honour it only for requests without cookies, and older browsers need the explicit names.
  private static let exposedHeaderNames =
    "ETag, Content-Range, Accept-Ranges, Content-Encoding, Content-Disposition, Retry-After, Repr-Digest, *"

  private let settings: HTTPSettings
  /// The origins of `AllowedOrigins=`, normalized as browsers send them.
  private let listedOrigins: [String]
  /// The peers, whose names are accepted as host names of this cluster.
  private let peers: [Peer]
  private let nodeName: String
  /// The S3 domain, whose subdomains are bucket names.
  private let domain: String?
  /// The cluster's origin rules; nil if there are none.
  private let rules: OriginRules?

  /// Builds the policy from the host's configuration and the cluster's rules.
  package init(_ configuration: Configuration, _ shared: SharedSettings = SharedSettings()) {
    (settings, peers, nodeName) = (configuration.http, configuration.peers, configuration.nodeName)
    (domain, listedOrigins) = (configuration.s3.domain, configuration.http.allowedOrigins.map(withoutDefaultPort))
    rules = OriginRules(shared, domain: domain)
  }

  /// Whether there is a page for browsers.
  package var servesPage: Bool { settings.servesPage }

  /// Returns the additional header fields for the response to a request. If the web page is enabled, all other
  /// responses are sandboxed, because a value may be HTML and must not act as the page's user or see the user's access
  /// key. A bucket's host name needs no sandbox: it is another origin, where the page is never served.
  package func fields(for head: HTTPRequestHead, isS3: Bool = false) -> HTTPFields {
    var fields = fieldsByRules(head, isS3: isS3) ?? fieldsForScripts(head, isS3: isS3)
    guard servesPage, !isS3 || domain.flatMap(head.bucketInHost) == nil else { return fields }
    if NodeRequest.isForPage(head) { fields.append("Vary", "Accept") }
    if NodeRequest(page: head) == nil { fields.append(contentsOf: Self.isolationFields) }
    return fields
  }

  /// Removes the sandbox from the fields for a PDF or a 304 response. Browsers do not display a PDF in a sandbox, and a
  /// PDF's scripts have no origin. After a 304, browsers keep the fields of the original response.
  static func withoutNeedlessSandbox(_ fields: HTTPFields, for response: HTTPResponseHead) -> HTTPFields {
    guard fields.contains(sandbox.name), response.status == 304 || isPDF(response.fields) else { return fields }
    return fields.selected { name, _ in !name.startsIgnoringCase(with: "content-security-policy") }
  }

  /// Returns whether the only content type is PDF. Several types do not count, because browsers use the last one.
  private static func isPDF(_ fields: HTTPFields) -> Bool {
    guard let type = fields["Content-Type"], type.utf8.span.startsIgnoringCase(with: "application/pdf") else {
      return false
    }
    let rest = type.utf8.dropFirst("application/pdf".utf8.count).drop { $0 == HTTPByte.space }
    return fields.all("Content-Type").count == 1 && rest.first ?? HTTPByte.semicolon == HTTPByte.semicolon
      && !rest.contains(HTTPByte.comma)
  }

  /// Returns whether the request's origin is in `AllowedOrigins=`, which allows it everything.
  private func hasListedOrigin(_ head: HTTPRequestHead) -> Bool {
    guard let origin = head.fields["Origin"] else { return false }
    return listedOrigins.contains("*") || listedOrigins.contains(origin.lowercased())
  }

  /// Returns the origin rules that govern a request, or nil if `AllowedOrigins=` governs it.
  private func decidingRules(_ head: HTTPRequestHead, isS3: Bool) -> [AllowedOrigins]? {
    guard let found = rules?.rules(for: head, isS3: isS3), !found.isEmpty, !hasListedOrigin(head) else { return nil }
    return found
  }

  private func fieldsByRules(_ head: HTTPRequestHead, isS3: Bool) -> HTTPFields? {
    guard let found = decidingRules(head, isS3: isS3) else { return nil }
    var fields = found.first(allowing: head)?.fields(for: head, isSigned: head.isSignedURL(isS3: isS3)) ?? [:]
    // Set even if the request has no origin, so that a cache does not serve this response to a script.
    fields.append(
      "Vary", head.isPreflight ? "Origin, Access-Control-Request-Method, Access-Control-Request-Headers" : "Origin")
    return fields
  }

  /// Returns whether the request is a preflight that a rule allows, which S3 answers with 200. Throws for a preflight
  /// that the rules for its key do not allow.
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
    guard hasListedOrigin(head) else { return ["Vary": "Origin"] }
    let takesCredentials = head.isSignedURL(isS3: isS3) && listedOrigins.contains(origin.lowercased())
    var fields = HTTPFields(allowing: origin, isAny: listedOrigins.contains("*"), takesCredentials: takesCredentials)
    fields.append("Vary", "Origin")
    fields.append("Access-Control-Expose-Headers", Self.exposedHeaderNames)
    guard head.isPreflight else { return fields }
    // S3 and resumable uploads also use POST and PATCH.
    fields.append("Access-Control-Allow-Methods", "\(HTTPDialect.methods), POST, PATCH")
    let wanted = head.fields.all("Access-Control-Request-Headers").filter { !$0.isEmpty }.joined(separator: ", ")
    if !wanted.isEmpty { fields.append("Access-Control-Allow-Headers", wanted) }
    fields.append("Access-Control-Max-Age", "\(Self.maxAgeSeconds)")
    return fields
  }

  /// Returns a failure if the request's Host is not one of this node's names, or nil otherwise. This prevents DNS
  /// rebinding, in which a site points its own name at this node so that its scripts share the node's origin. IP
  /// addresses cannot be rebound.
  package func refusalOfHost(_ head: HTTPRequestHead) -> Failure? {
    // Preflights are exempt, because a request with an access key may use any name and the browser sends a preflight
    // first. Scripts can neither send nor read a preflight themselves.
    guard !settings.allowedHosts.isEmpty || servesPage, !head.isPreflight else { return nil }
    return head.fields["Host"].flatMap(refusalOfHost)
  }

  /// Rejects a modifying request from a site that is not allowed. Browsers send no preflight for requests that an HTML
  /// form could make, and S3 has such requests. A form upload is checked again once its key is known.
  package func checkOrigin(_ head: HTTPRequestHead, formKey: Key? = nil) throws(Failure) {
    guard isWriteFromUnlistedOrigin(head) else { return }
    let found = formKey.map { rules?.rules(for: .init(keys: $0.bytes)) } ?? rules?.rules(for: head, isS3: true)
    guard found?.first(allowing: head) == nil else { return }
    throw refusal(head)
  }

  /// Rejects a modifying request in plain HTTP whose preflight was allowed only because its key is the name of a
  /// bucket.
  package func checkPlainOrigin(_ head: HTTPRequestHead) throws(Failure) {
    guard let rules, isWriteFromUnlistedOrigin(head), rules.rules(for: head, isS3: true).first(allowing: head) != nil,
      rules.rules(for: head, isS3: false).first(allowing: head) == nil
    else { return }
    throw refusal(head)
  }

  /// Returns whether this is a modifying request from another site that `AllowedOrigins=` does not list.
  private func isWriteFromUnlistedOrigin(_ head: HTTPRequestHead) -> Bool {
    guard !["GET", "HEAD", "OPTIONS"].contains(head.method), let origin = head.fields["Origin"]?.lowercased() else {
      return false
    }
    let isOwn = head.fields["Host"].map {
      withoutDefaultPort(origin) == withoutDefaultPort("\(origin.prefix { $0 != ":" })://\($0.lowercased())")
    }
    return isOwn != true && !hasListedOrigin(head)
  }

  private func refusal(_ head: HTTPRequestHead) -> Failure {
    let quoted = HTTPSyntaxError.quote(Array((head.fields["Origin"] ?? "").lowercased().utf8).span)
    return Failure(.forbidden, "pages of \(quoted) may change nothing here (AllowedOrigins=)")
  }

  /// Returns a failure if `host` is not one of this node's names, even if the settings do not enable that check.
  package func refusalOfHost(_ host: String) -> Failure? {
    let name = Self.name(of: host)
    if Self.isAddressOrLocalhost(host) { return nil }
    let isOfDomain = domain.map { name == $0 || name.hasSuffix(".\($0)") } ?? false
    guard !settings.allowedHosts.contains(name), !isNodeHostName(name), !isOfDomain else { return nil }
    let quoted = HTTPSyntaxError.quote(Array(host.utf8).span)
    let remedy = "show a key, or add the name there or with kvctl cert renew --name"
    return Failure(.forbidden, "the host \(quoted) is not one of this node's (AllowedHosts=): \(remedy)")
  }

  /// Returns a failure if a peer request was sent to a bucket's host name. Stored scripts run under such names, and
  /// must not pose as nodes.
  package func refusalOfBucketHost(_ head: HTTPRequestHead) -> Failure? {
    guard domain.flatMap(head.bucketInHost) != nil, let host = head.fields["Host"], !isNodeHostName(Self.name(of: host))
    else { return nil }
    return Failure(.forbidden, "nodes do not ask under the host name of a bucket")
  }

  private func isNodeHostName(_ name: String) -> Bool {
    name == nodeName.lowercased()
      || peers.contains { peer in
        if case .name(let peerName) = peer.address.host, peerName.lowercased() == name { return true }
        return peer.name.lowercased() == name
      }
  }

  /// Returns whether the host is an IP address or localhost, which no other site can use as its name.
  package static func isAddressOrLocalhost(_ host: String) -> Bool {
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
