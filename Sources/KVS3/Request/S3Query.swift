import KVHTTP

/// The query parameters of an S3 request, with accessors that throw S3 errors.
struct S3Query {
  private let query: HTTPQuery

  init(_ target: HTTPTarget) throws(S3Error) {
    do throws(HTTPSyntaxError) { query = try HTTPQuery(target.query) } catch {
      throw S3Error(.invalidURI, error.reason)
    }
  }

  func contains(_ name: String) -> Bool { query.parameters.contains { $0.name == name } }

  /// Returns the first of `names` that the query contains.
  func first(of names: [String]) -> String? { parameters.isEmpty ? nil : names.first(where: contains) }

  func bytes(_ name: String) -> [UInt8]? { query.parameters.first { $0.name == name }?.value }

  /// Returns a parameter's value as text, with replacement characters for invalid UTF-8.
  subscript(_ name: String) -> String? { bytes(name).map { String(decoding: $0, as: UTF8.self) } }

  /// All parameters, in request order.
  var parameters: [HTTPQuery.Parameter] { query.parameters }

  /// Returns a numeric parameter, or nil if it is absent or empty. Throws if it is not a number within `range`.
  func number(_ name: String, in range: ClosedRange<Int>) throws(S3Error) -> Int? {
    guard let text = self[name], !text.isEmpty else { return nil }
    return try Self.number(text, name, in: range)
  }

  static func number(_ text: String, _ name: String, in range: ClosedRange<Int>) throws(S3Error) -> Int {
    guard let number = Int(decimalDigits: text), range.contains(number) else {
      throw S3Error(argument: name, text, "\(name) is not a number from \(range.lowerBound) to \(range.upperBound)")
    }
    return number
  }

  var encodesKeys: Bool {
    get throws(S3Error) {
      guard let type = self["encoding-type"], !type.isEmpty else { return false }
      guard type.lowercased() == "url" else {
        throw S3Error(argument: "encoding-type", type, "the encoding-type is not url")
      }
      return true
    }
  }
}

extension HTTPRequestHead {
  /// Returns the head with the query parameters that stand for headers, such as `x-amz-acl` and `x-amz-meta-…`, added
  /// as headers.
  ///
  /// Checksums are handled by `withChecksumsOfURL`.
  package func withFieldsOfURL() throws(S3Error) -> HTTPRequestHead {
    guard target.query != nil else { return self }
    // Libraries name their default algorithm in every URL, although the URL's user need not send such a checksum.
    return try withFieldsOfURL { !S3Checksum.isStated(by: $0) && $0 != "x-amz-sdk-checksum-algorithm" }
  }

  /// Like `withFieldsOfURL`, but includes the checksums, which signature version 2 covers.
  func withAllFieldsOfURL() throws(S3Error) -> HTTPRequestHead { try withFieldsOfURL { _ in true } }

  private func withFieldsOfURL(where isWanted: (String) -> Bool) throws(S3Error) -> HTTPRequestHead {
    // Signature version 4 does not move these two headers into the query.
    let others = target.isSignedByVersion2 ? ["content-md5", "content-type"] : []
    var head = self
    for parameter in try S3Query(target).parameters {
      let (name, value) = (parameter.name.lowercased(), parameter.value)
      guard name.hasPrefix("x-amz-") || others.contains(name), isWanted(name) else { continue }
      // In an unsigned URL, a parameter must not contradict its header, and only a header may specify the payload
      // format.
      if !target.isSigned, head.fields.contains(name) || name == S3Payload.field {
        if head.fields[name].map(HTTPFields.bytes) == value { continue }
        throw S3Error(argument: name, nil, "\(name) in the query is not what its header says; send only the header")
      }
      guard !fields.contains(name), !Self.parametersOfSignature.contains(parameter.name) else { continue }
      guard name.utf8.allSatisfy(HTTPByte.isToken), value.allSatisfy(HTTPByte.isFieldValue) else {
        throw S3Error(argument: name, nil, "\(name) cannot be a header, or has control characters")
      }
      head.fields.append(name, HTTPFields.text(value[HTTPByte.trim(value.span, 0..<value.count)]))
    }
    return head
  }

  /// The query parameters of signature version 4, which do not stand for headers.
  private static let parametersOfSignature: Set<String> = [
    "X-Amz-Algorithm", "X-Amz-Content-Sha256", "X-Amz-Credential", "X-Amz-Date", "X-Amz-Expires",
    "X-Amz-Security-Token", "X-Amz-Signature", "X-Amz-SignedHeaders",
  ]
}

extension S3ObjectListing {
  /// Returns the opaque continuation token for the page that starts after a key or common prefix.
  package static func token(after position: [UInt8]) -> String { Base64.encode(position) }

  /// Decodes a continuation token. Returns nil for an empty token, which some clients send for the first page.
  static func position(ofToken token: String) throws(S3Error) -> [UInt8]? {
    if token.isEmpty { return nil }
    guard let position = Base64.decode(token) else {
      throw S3Error(argument: "continuation-token", token, "the continuation-token is not one that was given here")
    }
    return position
  }
}
