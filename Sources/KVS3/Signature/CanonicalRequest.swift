import KVHTTP

/// A request in the one form that client and server sign.
struct CanonicalRequest {
  /// The texts that may have been signed. Path and query should be encoded in just one way; some clients sign them as they
  /// send them, and both say what is done.
  let texts: [[UInt8]]

  /// How the names of fields begin that clients of S3 set themselves.
  private static let ownFields = [
    "accept", "amz-sdk-", "cache-control", "content-", "date", "expect", "expires", "host", "if-", "range",
    "transfer-encoding", "user-agent", "x-amz-",
  ]

  init(_ head: HTTPRequestHead, signedFields: [ArraySlice<UInt8>], payloadText: String) {
    var end = [HTTPByte.lineFeed]
    end.reserveCapacity(512)
    for name in signedFields { Self.appendLine(of: name, in: head.fields, to: &end) }
    for (index, name) in signedFields.enumerated() {
      end.append(index == 0 ? HTTPByte.lineFeed : HTTPByte.semicolon)
      end += name
    }
    end.append(HTTPByte.lineFeed)
    end += payloadText.utf8
    var texts: [[UInt8]] = []
    for path in Self.paths(head.target) {
      for query in Self.queries(head.target) {
        var text: [UInt8] = []
        text.reserveCapacity(16 + path.count + query.count + end.count)
        text += head.method.utf8
        text.append(HTTPByte.lineFeed)
        text += path
        text.append(HTTPByte.lineFeed)
        text += query
        text += end
        texts.append(text)
      }
    }
    self.texts = texts
  }

  /// Whether an error may quote the texts. Any client can name any field as signed, and would so read what a browser or a proxy
  /// has added for it, such as cookies.
  static func mayBeShown(_ authorization: S3Authorization) -> Bool {
    authorization.signedFields.allSatisfy { name in ownFields.contains { name.span.startsIgnoringCase(with: $0) } }
  }

  /// A field that had to be signed and is not: with it, the holder of a signed URL could change what the URL does.
  static func unsignedField(_ head: HTTPRequestHead, _ authorization: S3Authorization) -> String? {
    let signed = authorization.signedFields
    guard signed.contains(where: { $0.spellsIgnoringCase("host") }) else { return "host" }
    for position in head.fields.indices where head.fields.isOfS3(at: position) {
      let name = head.fields.name(at: position)
      if signed.contains(where: { HTTPByte.isEqualIgnoringCase($0.span, name.span) }) { continue }
      if name.spellsIgnoringCase(S3Payload.field), head.fields[position].value == authorization.payloadText { continue }
      return name.text.lowercased()
    }
    return nil
  }

  /// The name, and its values with commas between. Each run of blanks in them becomes one space.
  private static func appendLine(of name: ArraySlice<UInt8>, in fields: HTTPFields, to text: inout [UInt8]) {
    text += name
    text.append(HTTPByte.colon)
    let name = name.text
    var start = 0
    while let position = fields.firstIndex(named: name, from: start) {
      if start > 0 { text.append(HTTPByte.comma) }
      let value = fields.value(at: position)
      if value.contains(where: HTTPByte.isBlank) {
        text += value.split(whereSeparator: HTTPByte.isBlank).joined(separator: [HTTPByte.space])
      } else {
        text += value
      }
      start = position + 1
    }
    text.append(HTTPByte.lineFeed)
  }

  private static func paths(_ target: HTTPTarget) -> [[UInt8]] {
    guard !PercentCoding.isOwnPath(target.path.span), let decoded = try? PercentCoding.decode(target.path.span) else {
      return [target.path]
    }
    let segments = decoded.split(separator: HTTPByte.slash, omittingEmptySubsequences: false)
    let encoded = Array(segments.map { PercentCoding.encode(component: $0) }.joined(separator: [HTTPByte.slash]))
    return encoded == target.path ? [target.path] : [target.path, encoded]
  }

  private static func queries(_ target: HTTPTarget) -> [[UInt8]] {
    if target.query == nil { return [[]] }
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
