import KVHTTP

/// The canonical form of a request, which client and server both sign in signature version 4.
struct CanonicalRequest {
  /// The candidate texts that the client may have signed. The specification prescribes one encoding of path and query,
  /// but some clients sign them as sent. Both forms describe the same request.
  let texts: [[UInt8]]

  /// The name prefixes of the headers that S3 clients set themselves.
  private static let clientFieldPrefixes = [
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

  /// Returns whether an error may quote the texts. A client can list any header as signed, and could otherwise read
  /// headers that a browser or proxy added, such as cookies.
  static func mayBeQuotedInError(_ authorization: S3Authorization) -> Bool {
    authorization.signedFields.allSatisfy { name in
      clientFieldPrefixes.contains { name.span.startsIgnoringCase(with: $0) }
    }
  }

  /// Returns the name of a header that must be signed but is not. Such a header would let the holder of a presigned URL
  /// change its effect.
  static func unsignedField(_ head: HTTPRequestHead, _ authorization: S3Authorization) -> String? {
    let signed = authorization.signedFields
    guard signed.contains(where: { $0.equalsIgnoringCase("host") }) else { return "host" }
    for position in head.fields.indices where head.fields.isS3Header(at: position) {
      let name = head.fields.name(at: position)
      if signed.contains(where: { HTTPByte.isEqualIgnoringCase($0.span, name.span) }) { continue }
      if name.equalsIgnoringCase(S3Payload.field), head.fields[position].value == authorization.payloadText { continue }
      return name.text.lowercased()
    }
    return nil
  }

  /// Appends a header's name and its comma-separated values, with each run of blanks reduced to one space.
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
    guard !PercentCoding.needsNoEncoding(target.path.span), let decoded = try? PercentCoding.decode(target.path.span)
    else {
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

  /// Returns a query component in canonical encoding, by decoding it and encoding it again.
  private static func encoded(_ text: ArraySlice<UInt8>) -> [UInt8] {
    let spaced = text.map { $0 == UInt8(ascii: "+") ? HTTPByte.space : $0 }
    return PercentCoding.encode(component: (try? PercentCoding.decode(spaced.span)) ?? spaced)
  }
}
