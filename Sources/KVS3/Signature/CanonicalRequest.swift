import KVHTTP

/// A request in the one form that client and server sign.
struct CanonicalRequest {
  /// A field that had to be signed and is not: with it, the holder of a signed URL could change what the URL does.
  let unsignedField: String?
  /// The texts that may have been signed. Path and query should be encoded in just one way; some clients sign them as they
  /// send them, and both say what is done.
  let texts: [[UInt8]]
  /// Whether an error may quote the texts. Any client can name any field as signed, and would so read what a browser or a proxy
  /// has added for it, such as cookies.
  let mayBeShown: Bool

  /// How the names of fields begin that clients of S3 set themselves.
  private static let ownFields = [
    "accept", "amz-sdk-", "cache-control", "content-", "date", "expect", "expires", "host", "if-", "range",
    "transfer-encoding", "user-agent", "x-amz-",
  ]

  init(_ head: HTTPRequestHead, _ authorization: S3Authorization) {
    unsignedField = Self.unsignedField(head, authorization)
    mayBeShown = authorization.signedFields.allSatisfy { Self.ownFields.contains(where: $0.lowercased().hasPrefix) }
    var fields: [[UInt8]] = []
    for name in authorization.signedFields {
      fields.append(Array("\(name):".utf8) + Self.value(head.fields.all(String(name))))
    }
    let names = authorization.signedFields.joined(separator: ";")
    let end = fields + [[], Array(names.utf8), Array(authorization.payloadText.utf8)]
    var texts: [[UInt8]] = []
    for path in Self.paths(head.target) {
      for query in Self.queries(head.target) {
        let lines = [Array(head.method.utf8), path, query] + end
        texts.append(Array(lines.joined(separator: [HTTPByte.lineFeed])))
      }
    }
    self.texts = texts
  }

  private static func unsignedField(_ head: HTTPRequestHead, _ authorization: S3Authorization) -> String? {
    let signed = Set(authorization.signedFields.map { $0.lowercased() })
    if !signed.contains("host") { return "host" }
    return head.fields.lazy.map { ($0.name.lowercased(), $0.value) }.first { name, value in
      HTTPFields.isOfS3(name) && !signed.contains(name)
        && !(name == S3Payload.field && value == authorization.payloadText)
    }?.0
  }

  /// The values with commas between, each without blanks around it, and with one where there are more.
  private static func value(_ values: [String]) -> [UInt8] {
    let folded = values.map { value in
      HTTPFields.bytes(value).split(whereSeparator: HTTPByte.isBlank).joined(separator: [HTTPByte.space])
    }
    return Array(folded.joined(separator: [HTTPByte.comma]))
  }

  private static func paths(_ target: HTTPTarget) -> [[UInt8]] {
    guard let decoded = try? PercentCoding.decode(target.path.span) else { return [target.path] }
    let segments = decoded.split(separator: HTTPByte.slash, omittingEmptySubsequences: false)
    let encoded = Array(segments.map { PercentCoding.encode(component: $0) }.joined(separator: [HTTPByte.slash]))
    return encoded == target.path ? [target.path] : [target.path, encoded]
  }

  private static func queries(_ target: HTTPTarget) -> [[UInt8]] {
    let sent = target.encodedParameters.filter { parameter in
      !parameter.starts(with: "X-Amz-Signature=".utf8)
    }
    let parameters = sent.map { parameter in
      let pair = parameter.split(separator: UInt8(ascii: "="), maxSplits: 1, omittingEmptySubsequences: false)
      return (name: encoded(pair[0]), value: pair.count > 1 ? encoded(pair[1]) : [])
    }.sorted { left, right in
      left.name == right.name
        ? left.value.lexicographicallyPrecedes(right.value) : left.name.lexicographicallyPrecedes(right.name)
    }
    let ordered = joined(parameters.map { $0.name + [UInt8(ascii: "=")] + $0.value })
    let unordered = joined(sent.map { Array($0) })
    return ordered == unordered ? [ordered] : [ordered, unordered]
  }

  private static func joined(_ parameters: [[UInt8]]) -> [UInt8] {
    Array(parameters.joined(separator: [UInt8(ascii: "&")]))
  }

  /// A part of a query, which was decoded once already, as it should have been encoded.
  private static func encoded(_ text: ArraySlice<UInt8>) -> [UInt8] {
    let spaced = text.map { $0 == UInt8(ascii: "+") ? HTTPByte.space : $0 }
    return PercentCoding.encode(component: (try? PercentCoding.decode(spaced.span)) ?? spaced)
  }
}
