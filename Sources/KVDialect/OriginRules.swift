import KVCore
import KVHTTP

/// The cluster's CORS rules, with the lookup of those that apply to a request.
struct OriginRules: Sendable {
  /// The keys that a request is about.
  struct Subject {
    /// The key or the prefix.
    let keys: [UInt8]
    /// Whether the request is a form upload, whose key arrives in the body and may be any key with the prefix.
    var isForm = false
  }

  private let rules: [(prefix: [UInt8], allowed: AllowedOrigins)]
  /// The S3 domain, whose subdomains are bucket names.
  private let domain: String?

  /// Returns nil if the settings have no origin rules.
  init?(_ settings: SharedSettings, domain: String?) {
    rules = settings.rules.compactMap { rule in
      guard var allowed = rule.origins else { return nil }
      allowed.origins = allowed.origins.map(withoutDefaultPort)
      return (rule.prefix, allowed)
    }
    self.domain = domain
    if rules.isEmpty { return nil }
  }

  /// Returns the rules for a request's keys, in order. A preflight does not reveal its dialect, so it is treated as S3.
  func rules(for head: HTTPRequestHead, isS3: Bool) -> [AllowedOrigins] {
    subject(of: head, isS3: isS3 || head.method == "OPTIONS").map(rules(for:)) ?? []
  }

  func rules(for subject: Subject) -> [AllowedOrigins] {
    rules.filter { subject.keys.starts(with: $0.prefix) || subject.isForm && $0.prefix.starts(with: subject.keys) }
      .map(\.allowed)
  }

  /// Returns the keys that a request is about. In S3, `/photos` is the bucket. In plain HTTP it is a key outside that
  /// bucket, and a prefix of other buckets' names.
  func subject(of head: HTTPRequestHead, isS3: Bool) -> Subject? {
    guard var keys = try? head.target.keyBytes() else { return nil }
    guard isS3 else { return Subject(keys: keys) }
    if let bucket = domain.flatMap(head.bucketInHost) { keys = Array("\(bucket)/".utf8) + keys }
    if !keys.contains(HTTPByte.slash) { keys.append(HTTPByte.slash) }
    guard keys.firstIndex(of: HTTPByte.slash) == keys.count - 1 else { return Subject(keys: keys) }
    let parameters = (try? HTTPQuery(head.target.query))?.parameters ?? []
    switch head.intendedMethod {
    case "GET": return Subject(keys: keys + (parameters.first { $0.name == "prefix" }?.value ?? []))
    case "POST": return Subject(keys: keys, isForm: !parameters.contains { $0.name == "delete" })
    default: return Subject(keys: keys)
    }
  }
}

extension HTTPRequestHead {
  /// Whether this is a CORS preflight, in which a browser asks whether it may send a request.
  var isPreflight: Bool { method == "OPTIONS" && fields.contains("Access-Control-Request-Method") }

  /// The method of the request, or of the one that a preflight asks about.
  var intendedMethod: String { method == "OPTIONS" ? fields["Access-Control-Request-Method"] ?? method : method }

  /// Returns whether this request, or the request that this preflight announces, is authenticated only by a signature
  /// in its URL.
  func isSignedURL(isS3: Bool) -> Bool { (isS3 || isPreflight) && target.isSigned }

  /// The headers that a preflight asks about.
  var intendedHeaders: [String] {
    fields.all("Access-Control-Request-Headers").flatMap { $0.split { $0 == "," || $0.isWhitespace } }.map(String.init)
  }
}

extension [AllowedOrigins] {
  /// Returns the first rule that allows the request, or the request that a preflight announces.
  func first(allowing head: HTTPRequestHead) -> AllowedOrigins? {
    guard let origin = head.fields["Origin"].map({ withoutDefaultPort($0.lowercased()) }) else { return nil }
    // Resumable uploads write with PATCH, which S3's rules cannot name.
    let method = head.intendedMethod == "PATCH" ? "PUT" : head.intendedMethod
    let headers = Set(head.isPreflight ? head.intendedHeaders.map { $0.lowercased() } : [])
    // No request can have more headers, and each is compared with every pattern of every rule.
    guard headers.count <= HTTPHeadLimits.fieldsMax else { return nil }
    // A request that claims to come from a node is parsed differently than the rule assumes, and may affect other keys.
    guard !headers.contains(PeerProtocol.nodeField.lowercased()) else { return nil }
    return first { rule in
      rule.methods.contains(method) && fitsAny(rule.origins, origin)
        && headers.allSatisfy { fitsAny(rule.headers, $0) }
    }
  }
}

/// Returns the origin without its scheme's default port, as browsers send it.
func withoutDefaultPort(_ origin: String) -> String {
  let lower = origin.lowercased()
  for (scheme, port) in [("https://", ":443"), ("http://", ":80")]
  where lower.hasPrefix(scheme) && lower.hasSuffix(port) {
    return String(origin.dropLast(port.count))
  }
  return origin
}

extension HTTPFields {
  /// Creates the header fields that allow an origin to read a response.
  init(allowing origin: String, isAny: Bool, takesCredentials: Bool) {
    self = ["Access-Control-Allow-Origin": isAny && !takesCredentials ? "*" : origin]
    if takesCredentials { append("Access-Control-Allow-Credentials", "true") }
  }
}

/// Returns whether a lower-case text matches any of the patterns, each of which may have one `*`.
private func fitsAny(_ patterns: [String], _ text: String) -> Bool {
  patterns.contains { pattern in
    let ends = pattern.lowercased().utf8.split(
      separator: UInt8(ascii: "*"), maxSplits: 1, omittingEmptySubsequences: false)
    guard ends.count == 2 else { return ends[0].elementsEqual(text.utf8) }
    return text.utf8.starts(with: ends[0])
      && text.utf8.dropFirst(ends[0].count).suffix(ends[1].count).elementsEqual(ends[1])
  }
}

extension AllowedOrigins {
  /// Returns the CORS response fields for a request that this rule allows. Cookies and stored passwords are permitted
  /// only with a signed URL, where they have no effect, and only for an origin that the rule names.
  func fields(for head: HTTPRequestHead, isSigned: Bool) -> HTTPFields {
    let origin = head.fields["Origin"] ?? ""
    let isNamed = fitsAny(origins.filter { $0 != "*" }, origin.lowercased())
    let methods = methods + (head.intendedMethod == "PATCH" ? ["PATCH"] : [])
    var fields = HTTPFields(allowing: origin, isAny: origins.contains("*"), takesCredentials: isSigned && isNamed)
    fields.append("Access-Control-Allow-Methods", methods.joined(separator: ", "))
    if !exposedHeaders.isEmpty {
      fields.append("Access-Control-Expose-Headers", exposedHeaders.joined(separator: ", "))
    }
    guard head.isPreflight else { return fields }
    let wanted = head.intendedHeaders
    if !wanted.isEmpty { fields.append("Access-Control-Allow-Headers", wanted.joined(separator: ", ")) }
    if let maxAgeSeconds { fields.append("Access-Control-Max-Age", "\(maxAgeSeconds)") }
    return fields
  }
}
