import KVHTTP

/// The checksum headers of a request that uploads data or creates a multipart upload.
package struct S3ChecksumRequest: Equatable, Sendable {
  package let algorithm: S3Checksum.Algorithm
  /// The checksum stated in the head. Nil if it follows in a trailer, or if the client only selects the algorithm.
  package let text: String?
  package let isInTrailer: Bool
  /// The checksum type; nil if the client leaves the choice to the server.
  package let kind: S3Checksum.Kind?

  /// Returns nil if the head mentions no checksum. Throws if it states a checksum that would not be verified.
  package init?(_ head: HTTPRequestHead) throws(S3Error) {
    guard ["x-amz-checksum-", "x-amz-sdk-checksum-", "x-amz-trailer"].contains(where: head.fields.contains(prefix:))
    else { return nil }
    var stated: [S3Checksum] = []
    for field in head.fields where S3Checksum.isStated(by: field.name.lowercased()) {
      let algorithm = try S3Checksum.Algorithm(field.name, after: S3Checksum.fieldPrefix, in: "the request")
      stated.append(S3Checksum(algorithm, text: field.value))
    }
    let announced = try head.fields.all("x-amz-trailer").joined(separator: ",").split { ", \t".contains($0) }
      .map { name throws(S3Error) in
        try S3Checksum.Algorithm(String(name), after: S3Checksum.fieldPrefix, in: "x-amz-trailer")
      }
    guard Set(stated.map(\.algorithm) + announced).count <= 1, Set(stated.map(\.text)).count <= 1 else {
      throw S3Error(.invalidRequest, "the request states more than one x-amz-checksum-; send only one")
    }
    var named: S3Checksum.Algorithm?
    for field in ["x-amz-checksum-algorithm", "x-amz-sdk-checksum-algorithm"] where named == nil {
      named = try head.fields[field].map { name throws(S3Error) in try S3Checksum.Algorithm(name, in: field) }
    }
    guard let algorithm = stated.first?.algorithm ?? announced.first ?? named else { return nil }
    (self.algorithm, text, isInTrailer) = (algorithm, stated.first?.text, !announced.isEmpty)
    kind = try S3Checksum.Kind(head)
  }

  /// Returns the checksum type for a multipart upload. Throws if the algorithm does not support the requested type.
  package func uploadKind() throws(S3Error) -> S3Checksum.Kind {
    let kind = kind ?? algorithm.uploadKinds[0]
    guard algorithm.uploadKinds.contains(kind) else {
      throw S3Error(.invalidRequest, "\(algorithm.rawValue) cannot be \(kind.rawValue)")
    }
    return kind
  }

  /// The checksum stated in the head, as a digest of the whole body.
  package var digest: StatedDigest? {
    get throws(S3Error) {
      guard let text else { return nil }
      guard let bytes = Base64.decode(text), bytes.count == algorithm.digest.byteCount else {
        throw S3Error(.badDigest, "\(algorithm.field) is not such a checksum in base64")
      }
      return StatedDigest(field: algorithm.field, algorithm: algorithm.digest, bytes: bytes)
    }
  }

  /// Fails if a part or a completion states a checksum of another algorithm than its upload has.
  package func check(isOfUpload wanted: S3Checksum.Algorithm) throws(S3Error) {
    guard algorithm != wanted, text != nil || isInTrailer else { return }
    throw S3Error(
      .invalidRequest,
      "the upload was created with \(wanted.rawValue), and this request has a checksum of \(algorithm.rawValue)")
  }

  /// Throws if a checksum stated in the head or trailer differs from `checksum`, which was computed from the received
  /// data.
  package func check(_ checksum: S3Checksum, trailers: HTTPFields = [:]) throws(S3Error) {
    for case let stated? in [text, trailers[algorithm.field]] where !checksum.matches(stated) {
      let quoted = HTTPSyntaxError.quote(stated.utf8.span)
      throw S3Error(.badDigest, "the \(algorithm.rawValue) of what came is '\(checksum.text)', not \(quoted)")
    }
  }
}

extension HTTPRequestHead {
  /// Returns the head with the checksums from its query added as headers.
  ///
  /// A presigned URL's checksum of an empty body is omitted: AWS's libraries sign it into every URL for which they have
  /// no body yet.
  package func withChecksumsOfURL(
    emptyDigest: (StatedDigest.Algorithm) -> [UInt8]
  ) throws(S3Error) -> HTTPRequestHead {
    var head = self
    for parameter in try S3Query(target).parameters {
      let name = parameter.name.lowercased()
      let isMD5 = name == "content-md5" && !parameter.value.isEmpty
      guard isMD5 || S3Checksum.isStated(by: name) else { continue }
      let algorithm = isMD5 ? .md5 : try S3Checksum.Algorithm(name, after: S3Checksum.fieldPrefix, in: "the query")
      // Plus signs of base64 that the client did not percent-encode were decoded as spaces.
      let text = String(decoding: parameter.value, as: UTF8.self).replacing(" ", with: "+")
      guard name.utf8.allSatisfy(HTTPByte.isToken), text.utf8.allSatisfy(HTTPByte.isVisible) else {
        throw S3Error(argument: name, nil, "a checksum in the query is not in base64, or its name is not ASCII")
      }
      if isMD5 || !target.isSigned || Base64.decode(text) != emptyDigest(algorithm.digest) {
        head.fields.append(name, text)
      }
    }
    return head
  }

  /// Whether a header states a digest of the body.
  package var statesDigest: Bool {
    fields.contains { Self.statesDigest($0.name.lowercased()) }
  }

  /// Returns whether the lower-case header name states a digest of the body.
  static func statesDigest(_ name: String) -> Bool {
    S3Checksum.isStated(by: name) || ["content-digest", "content-md5", "repr-digest", "x-amz-trailer"].contains(name)
  }
}
