import KVCore
import KVFollow
import KVHTTP
import KVLinux
import KVS3
import KVWire

/// The download of one version from the source, which resumes at the next byte after an interruption. An instance must
/// be used by only one task.
final class SourceDownload {
  /// Selects what is downloaded.
  enum Wanted {
    /// The listed version with its bytes, or only its headers.
    case listed, headers
    /// The key's current value. A key without versions may be replaced faster than it can be listed and read.
    case latest
  }

  private static let pieceBytes = 256 << 10

  private(set) var version: SourceVersion
  /// The header fields of the first response.
  private(set) var fields = HTTPFields()
  private(set) var offset = 0
  private let source: SourceStore
  private let connections: ConnectionCache
  private var transfer: (connection: NodeConnection, body: BodyReader)?
  private let wanted: Wanted
  /// Whether the source decompresses the object unless the request accepts its stored encoding.
  private var needsGzip = false

  /// Starts the download. Returns nil if the source no longer has the version.
  init?(_ version: SourceVersion, _ source: SourceStore, _ connections: ConnectionCache, _ wanted: Wanted = .listed)
    async throws(CommandError)
  {
    (self.version, self.source, self.connections, self.wanted) = (version, source, connections, wanted)
    guard let fields = try await source.retrying({ () async throws(CommandError) in try await open() }) else {
      return nil
    }
    self.fields = fields
    if isComplete { end() }
  }

  var isComplete: Bool { offset == byteCount }

  private var byteCount: Int { version.fingerprint.byteCount }

  /// Returns the next piece. The download must not be complete yet.
  func next() async throws(CommandError) -> [UInt8] {
    // Without an ETag, nothing shows that a range belongs to the same bytes. The caller then starts the copy again.
    guard SourcePage.entityTag(in: fields["ETag"]) != nil, !version.fingerprint.lacksTag else {
      return try await receivePiece()
    }
    return try await source.retrying { () async throws(CommandError) in
      if transfer == nil, try await open() == nil {
        throw CommandError(.failure, "\(version.subject): it has changed at \(source.address) while it was read")
      }
      return try await receivePiece()
    }
  }

  private func receivePiece() async throws(CommandError) -> [UInt8] {
    guard case (let connection, var body)? = transfer.take(),
      let piece = try await connection.receive(&body, bytesMax: Self.pieceBytes), piece.count <= byteCount - offset
    else { throw source.invalidResponseError("it does not have the length that was listed", version.subject) }
    (transfer, offset) = ((connection, body), offset + piece.count)
    if isComplete { end() }
    return piece
  }

  private func end() {
    if let (connection, body) = transfer.take(), body.isComplete { connections.returnForReuse(connection) }
  }

  /// Sends the request. It has no `If-Match`, which some stores compare with the wrong version; the response is checked
  /// instead.
  private func open() async throws(CommandError) -> HTTPFields? {
    let method = wanted == .headers ? "HEAD" : "GET"
    let asked: HTTPFields = offset > 0 ? ["Range": "bytes=\(offset)-"] : [:]
    let (connection, answer) = try await source.begin(
      method, version.target(), asked, acceptsGzip: needsGzip, connections, subject: version.subject)
    guard answer.status == (offset > 0 ? 206 : 200) else {
      if answer.status == 200 {
        throw source.invalidResponseError("it broke off, and the store sends no ranges", version.subject)
      }
      let reply = try await source.finish(answer, to: method, over: connection, connections)
      // A value that was replaced by a shorter one no longer has the range.
      if answer.status == 404 || answer.status == 416 { return nil }
      // The source has served the start of the version, so a refused range does not show that it can never be read.
      let refusal = offset == 0 ? source.refusal(in: reply, version.subject) : nil
      throw refusal ?? source.failure(reply, version.subject)
    }
    if wanted == .latest, fields.isEmpty, let latest = version.replaced(by: answer.fields) { version = latest }
    guard version.isDescribed(by: answer.fields, needsTag: offset > 0) else { return nil }
    let start = offset == 0 ? 0 : answer.fields["Content-Range"].flatMap(ContentRange.parse)?.range.lowerBound
    guard start == offset, answer.fields["Content-Length"].flatMap({ Int(decimalDigits: $0) }) == byteCount - offset
    else { return try await openAfterWrongLength() }
    if wanted == .headers {
      _ = try await source.finish(answer, to: method, over: connection, connections)
    } else {
      transfer = (connection, try connection.body(of: answer))
    }
    return answer.fields
  }

  /// Asks once more, for the stored bytes of an object that the source may have decompressed on the way.
  private func openAfterWrongLength() async throws(CommandError) -> HTTPFields? {
    let reason = "it does not have the length that was listed"
    guard offset == 0 else { throw source.invalidResponseError(reason, version.subject) }
    guard exchange(&needsGzip, with: true) else { return try await open() }
    // Without an ETag and an id, the value may have been replaced within the same second.
    if version.fingerprint.lacksTag, version.id == nil { return nil }
    throw .versionRefused(version.subject, "the answer of \(source.address) cannot be used: \(reason)")
  }

  /// Whether the source serves the object only to clients that may use its encryption key, whatever its policy says.
  var isClosedByEncryption: Bool { fields["x-amz-server-side-encryption"]?.hasPrefix("aws:kms") == true }

  /// Whether the source has encrypted the object in a way that may make its ETag unrelated to its bytes.
  var hasOpaqueTag: Bool {
    let isMultipart = version.fingerprint.entityTag?.contains("-") == true
    return fields["x-amz-server-side-encryption"].map { $0 != "AES256" || isMultipart } ?? false
  }

  func lock() throws(CommandError) -> VersionLock {
    // A time before 1970 is passed so that an expired retention is copied too.
    do throws(S3Error) { return try VersionLock(s3: fields, now: HTTPDate(secondsSince1970: -1)) } catch {
      throw .versionRefused(version.subject, "its lock cannot be copied: \(PrintableText.sanitize(error.message.utf8))")
    }
  }

  /// Fetches the version's tags. Returns nil if the version no longer exists.
  func tags() async throws(CommandError) -> S3Tags? {
    guard fields["x-amz-tagging-count"] ?? "0" != "0" else { return try? S3Tags() }
    let reply = try await source.sendRequest(
      "GET", version.target(["tagging": []]), connections, subject: version.subject)
    switch reply.head.status {
    case 404: return nil
    case 403 where source.skipsDenied: return try? S3Tags()
    case 200:
      guard let tags = reply.document.flatMap({ try? S3Tags($0) }) else {
        throw reply.document?.name == "Tagging"
          ? .versionRefused(version.subject, "its tags are not as S3 allows them")
          : source.invalidResponseError("it is not a list of tags", version.subject)
      }
      return tags
    default: throw source.failure(reply, version.subject)
    }
  }

  /// Returns the sizes of the parts in which the object was uploaded. The result is empty if it is not a multipart
  /// object or the source does not report the sizes.
  func partSizes() async throws(CommandError) -> [Int] {
    guard let count = version.fingerprint.entityTag.flatMap(PartsDigest.partCount) else { return [] }
    var (sizes, rest) = ([Int](), byteCount)
    for number in 1...count {
      let target = version.target(["partNumber": Array("\(number)".utf8)])
      let head = try await source.sendRequest("HEAD", target, connections, subject: version.subject).head
      guard [200, 206].contains(head.status),
        SourcePage.entityTag(in: head.fields["ETag"]) == version.fingerprint.entityTag,
        let size = head.fields["Content-Length"].flatMap({ Int(decimalDigits: $0) }),
        size <= rest
      else { return [] }
      sizes.append(size)
      rest -= size
    }
    return rest == 0 ? sizes : []
  }
}

extension CommandError {
  /// Returns the error for a version that can never be copied as it is.
  static func versionRefused(_ subject: String, _ reason: String) -> CommandError {
    CommandError(.failure, subject: subject, reason, cause: .versionRefused)
  }
}

extension SourceVersion {
  /// Returns whether a response is about this version. The ETag decides, unless the listing or the response has none,
  /// or the value is empty: some stores give an empty object in an encrypted bucket two ETags. The time then decides.
  fileprivate func isDescribed(by fields: HTTPFields, needsTag: Bool) -> Bool {
    // A store that decompresses an object marks its ETag as weak.
    let tag = SourcePage.entityTag(in: fields["ETag"].map { String($0.trimmingPrefix("W/")) })
    if tag != nil, tag == fingerprint.entityTag { return true }
    let isEmpty = fingerprint.byteCount == 0 && fields["Content-Length"] == "0"
    guard !needsTag, tag == nil || fingerprint.lacksTag || isEmpty else { return false }
    let time = fields["Last-Modified"].flatMap { HTTPDate.parse($0, now: .now) }
    return id != nil && !sourceMetadata.isNull
      || time?.millisecondsSince1970 == fingerprint.storedAtMilliseconds / 1000 * 1000
  }

  /// Returns the value described by a response's fields if it has replaced this version, or nil if the response is
  /// about this version.
  fileprivate func replaced(by fields: HTTPFields) -> SourceVersion? {
    guard !isDescribed(by: fields, needsTag: false), var latest = SourceVersion(currentOf: key, fields),
      !latest.fingerprint.lacksTag
    else { return nil }
    // The new value's time has not been validated.
    latest.isMisdated = true
    return latest
  }

  var subject: String {
    "GET \(PrintableText.escape(key))\(id.map { " (version \(PrintableText.escape(Array($0.utf8))))" } ?? "")"
  }

  func target(_ query: [String: [UInt8]] = [:]) -> HTTPTarget {
    HTTPTarget(s3: key, query.merging(id.map { ["versionId": Array($0.utf8)] } ?? [:]) { first, _ in first })
  }
}
