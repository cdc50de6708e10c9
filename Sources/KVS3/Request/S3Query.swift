import KVHTTP

/// The parameters of a request's query as S3 reads them.
struct S3Query {
  private let query: HTTPQuery

  init(_ target: HTTPTarget) throws(S3Error) {
    do throws(HTTPSyntaxError) { query = try HTTPQuery(target.query) } catch {
      throw S3Error(.invalidURI, error.reason)
    }
  }

  func contains(_ name: String) -> Bool { query.parameters.contains { $0.name == name } }

  /// The first of these that is there.
  func first(of names: [String]) -> String? { parameters.isEmpty ? nil : names.first(where: contains) }

  func bytes(_ name: String) -> [UInt8]? { query.parameters.first { $0.name == name }?.value }

  /// The value as text; bytes that are none become replacement characters.
  subscript(_ name: String) -> String? { bytes(name).map { String(decoding: $0, as: UTF8.self) } }

  /// All of them, in the order in which they came.
  var parameters: [HTTPQuery.Parameter] { query.parameters }

  /// A number, or nil if nothing is said.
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
  /// The head with what its URL says in the query and others say in fields, such as `x-amz-acl` and `x-amz-meta-…`.
  ///
  /// Checksums are left to `withChecksumsOfURL`.
  package func withFieldsOfURL() throws(S3Error) -> HTTPRequestHead {
    guard target.query != nil else { return self }
    // Libraries name their default algorithm in every URL, and its user need not send such a checksum.
    return try withFieldsOfURL { !S3Checksum.isStated(by: $0) && $0 != "x-amz-sdk-checksum-algorithm" }
  }

  /// The head with the checksums too, as signature version 2 covers it.
  func withAllFieldsOfURL() throws(S3Error) -> HTTPRequestHead { try withFieldsOfURL { _ in true } }

  private func withFieldsOfURL(where isWanted: (String) -> Bool) throws(S3Error) -> HTTPRequestHead {
    // Version 4 leaves these two among the fields.
    let others = target.isSignedByVersion2 ? ["content-md5", "content-type"] : []
    var head = self
    for parameter in try S3Query(target).parameters {
      let (name, value) = (parameter.name.lowercased(), parameter.value)
      guard name.hasPrefix("x-amz-") || others.contains(name), isWanted(name) else { continue }
      // Neither of two values may be dropped, and only a header says how a body without a presigned URL comes.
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

  /// The parameters of signature version 4, which stand for no fields.
  private static let parametersOfSignature: Set<String> = [
    "X-Amz-Algorithm", "X-Amz-Content-Sha256", "X-Amz-Credential", "X-Amz-Date", "X-Amz-Expires",
    "X-Amz-Security-Token", "X-Amz-Signature", "X-Amz-SignedHeaders",
  ]
}

extension S3ObjectListing {
  /// The token of the page that begins behind a key or common prefix. Clients give it back as it is.
  package static func token(after position: [UInt8]) -> String { Base64.encode(position) }

  /// What a token stands for; nil for an empty one, which some clients begin with.
  static func position(ofToken token: String) throws(S3Error) -> [UInt8]? {
    if token.isEmpty { return nil }
    guard let position = Base64.decode(token) else {
      throw S3Error(argument: "continuation-token", token, "the continuation-token is not one that was given here")
    }
    return position
  }
}
