import KVCore
import KVHTTP
import KVLinux
import KVReplica
import KVS3

/// The digests that a request states for its body, and the checksum that it asks to have stored.
struct S3StatedBody {
  private(set) var digests: [StatedDigest] = []
  /// The digests that a request without a body states for the object that it copies or starts to upload.
  private(set) var objectDigests: [StatedDigest] = []
  let checksum: S3ChecksumRequest?

  init(_ exchange: S3Exchange) throws(S3Error) {
    let (head, action) = (exchange.head, exchange.request.action)
    try Self.checkTrailers(exchange)
    // Completing an upload states the checksum of the object, not that of the document.
    checksum = action.isCompletion ? nil : try S3ChecksumRequest(head)
    if case .signed(let bytes) = exchange.payload {
      try digests.require(StatedDigest(field: "x-amz-content-sha256", algorithm: .sha256, bytes: bytes))
    }
    var stated = try Self.digests(ofHTTP: head.fields)
    if let digest = try checksum?.digest { stated.append(digest) }
    let framing = try? head.bodyFraming()
    let isAboutObject =
      exchange.request.profile.has(.storesOtherBytes) && (framing == BodyFraming.none || framing == .length(0))
    for digest in stated {
      if isAboutObject, digest.bytes != BodyDigests.digest(digest.algorithm, of: []) {
        try objectDigests.require(digest)
      } else {
        try digests.require(digest)
      }
    }
  }

  private static func digests(ofHTTP fields: HTTPFields) throws(S3Error) -> [StatedDigest] {
    do throws(HTTPSyntaxError) { return try StatedDigest.parse(fields) } catch {
      throw S3Error(.invalidDigest, error.reason)
    }
  }

  /// Rejects a trailing checksum unless the body is `aws-chunked`, the only format in which trailers are verified.
  private static func checkTrailers(_ exchange: S3Exchange) throws(S3Error) {
    if case .chunks = exchange.payload { return }
    let names = exchange.head.fields.all("x-amz-trailer") + exchange.head.fields.all("Trailer")
    guard names.contains(where: { $0.lowercased().contains("x-amz-checksum-") }) else { return }
    throw S3Error(
      .invalidRequest, "a checksum in a trailer needs x-amz-content-sha256: STREAMING-…-TRAILER; or send it as a header"
    )
  }

  /// Converts the store's refusal of a stated digest to the S3 error. Other errors are returned unchanged.
  static func translatedError(_ error: ExchangeError, _ payload: S3Payload) -> ExchangeError {
    guard case .refused(let failure) = error, failure.code == .wrongDigest else { return error }
    return ExchangeError(Self.error(failure, payload))
  }

  /// Returns the S3 error for a body that does not match a stated digest.
  static func error(_ failure: Failure, _ payload: S3Payload) -> S3Error {
    if case .signed = payload, failure.wrongDigest == .sha256 {
      return S3Error(.contentSHA256Mismatch, failure.message)
    }
    return S3Error(.badDigest, failure.message)
  }
}

extension [StatedDigest] {
  /// Adds a digest that the owners of a key are to check. Fails if the client has stated another of that algorithm.
  mutating func require(_ digest: StatedDigest) throws(S3Error) {
    if let other = first(where: { $0.algorithm == digest.algorithm }) {
      if other.bytes == digest.bytes { return }
      throw S3Error(.badDigest, "the request states two different digests by \(digest.algorithm.rawValue)")
    }
    append(StatedDigest(field: "Content-Digest", algorithm: digest.algorithm, bytes: digest.bytes))
  }
}

extension S3Action {
  fileprivate var isCompletion: Bool { if case .completeUpload = self { true } else { false } }
}
