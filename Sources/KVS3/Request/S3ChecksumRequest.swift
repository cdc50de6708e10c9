import KVHTTP

/// What a request says about the checksum of what it brings, or begins.
package struct S3ChecksumRequest: Equatable, Sendable {
  package let algorithm: S3Checksum.Algorithm
  /// The checksum, as the client states it in the head. If it is nil, it is in the trailer, or only wanted.
  package let text: String?
  package let isInTrailer: Bool
  /// Nil if the client leaves it to us.
  package let kind: S3Checksum.Kind?

  /// Nil if a head says nothing of any. Fails if it states one that would not be checked.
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

  /// What the checksum of a multipart upload will be.
  package func uploadKind() throws(S3Error) -> S3Checksum.Kind {
    let kind = kind ?? algorithm.uploadKinds[0]
    guard algorithm.uploadKinds.contains(kind) else {
      throw S3Error(.invalidRequest, "\(algorithm.rawValue) cannot be \(kind.rawValue)")
    }
    return kind
  }

  /// The digest in the head, as one of all bytes.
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

  /// Fails if another checksum was stated, in the head or in the trailer, than that of what came.
  package func check(_ checksum: S3Checksum, trailers: HTTPFields = [:]) throws(S3Error) {
    for case let stated? in [text, trailers[algorithm.field]] where !checksum.matches(stated) {
      let quoted = HTTPSyntaxError.quote(stated.utf8.span)
      throw S3Error(.badDigest, "the \(algorithm.rawValue) of what came is '\(checksum.text)', not \(quoted)")
    }
  }
}

extension HTTPRequestHead {
  /// The head with the checksums that its query states.
  ///
  /// A presigned URL's checksum of no bytes is left out: AWS's libraries sign it into every URL for which they have no body yet.
  package func withChecksumsOfURL(
    emptyDigest: (StatedDigest.Algorithm) -> [UInt8]
  ) throws(S3Error) -> HTTPRequestHead {
    var head = self
    for parameter in try S3Query(target).parameters {
      let name = parameter.name.lowercased()
      let isMD5 = name == "content-md5" && !parameter.value.isEmpty
      guard isMD5 || S3Checksum.isStated(by: name) else { continue }
      let algorithm = isMD5 ? .md5 : try S3Checksum.Algorithm(name, after: S3Checksum.fieldPrefix, in: "the query")
      // A query has blanks where a client has not encoded the pluses of base64.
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

  /// Whether a header of that name, in lower case, does.
  static func statesDigest(_ name: String) -> Bool {
    S3Checksum.isStated(by: name) || ["content-digest", "content-md5", "repr-digest", "x-amz-trailer"].contains(name)
  }
}
