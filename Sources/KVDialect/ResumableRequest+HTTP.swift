import KVCore
import KVHTTP

/// Parses the HTTP requests of resumable uploads.
extension ResumableRequest {
  /// Parses the request. Returns nil if the head is another kind of request.
  init?(_ head: HTTPRequestHead, now: HTTPDate) throws(Failure) {
    if head.method == "PUT" || head.method == "POST" || head.method == "PATCH" { try Self.checkProtocol(head) }
    let isCreation = (head.method == "PUT" || head.method == "POST") && head.fields.contains(Field.complete)
    guard isCreation || head.target.query != nil, head.target.path.count > 1 else { return nil }
    if let handle = Self.handle(in: head.target) {
      guard head.method != "OPTIONS" else { return nil }
      let key = try HTTPDialect.key(head.target)
      self.init(try Self.action(head, handle, key), of: key)
    } else if isCreation {
      let request = try Self.put(head, now: now)
      self.init(.create(request), of: request.key)
      guard head.target.query?.isEmpty ?? true else { throw refusal("a query has no meaning here") }
    } else {
      return nil
    }
    guard try PeerProtocol.mark(head.fields) == nil else { throw refusal("nodes do not relay resumable uploads") }
    interopVersion = head.fields[Field.interopVersion].flatMap { Int(decimalDigits: $0) }
      .flatMap { Self.interopVersions.contains($0) ? $0 : nil }
    if operation == .put { try readContent(head) } else if usesEarlyDraft { try rejectUploadStateFields(head.fields) }
    if isCreation { try checkCreation(head.fields) }
  }

  /// Rejects uploads in other protocols, because one piece would otherwise be stored as the whole value.
  private static func checkProtocol(_ head: HTTPRequestHead) throws(Failure) {
    if let reason = head.fields.unsupportedProtocolReason { throw Failure(.badRequest, reason) }
    if head.method == "PUT", !head.fields.contains(Field.complete), head.fields.indicatesPartialBody {
      throw Failure(.badRequest, "a piece of a value needs a resumable upload (\(Field.complete)); nothing was done")
    }
    guard head.method != "PUT", head.fields.contains("Tus-Resumable") else { return }
    throw Failure(.badRequest, "tus 1.0 is not supported: choose the client's protocol ietf-draft-05; nothing was done")
  }

  private func rejectUploadStateFields(_ fields: HTTPFields) throws(Failure) {
    let names = [Field.offset, Field.complete] + (operation == .head && interopVersion == 6 ? [Field.length] : [])
    if let name = names.first(where: { fields.contains($0) }) { throw refusal("\(name) has no meaning here") }
  }

  private func checkCreation(_ fields: HTTPFields) throws(Failure) {
    guard try Self.number(Field.offset, fields, key) ?? 0 == 0 else {
      throw refusal("an upload begins at offset 0: send the rest by PATCH to its Location")
    }
  }

  private static func handle(in target: HTTPTarget) -> UploadHandle? {
    let opening = Array("\(parameter)=".utf8)
    guard let query = target.query, query.starts(with: opening) else { return nil }
    return UploadHandle(query.dropFirst(opening.count))
  }

  private static func action(_ head: HTTPRequestHead, _ handle: UploadHandle, _ key: Key) throws(Failure) -> Action {
    switch head.method {
    case "HEAD", "GET": return .getOffset(handle)
    case "DELETE": return .cancel(handle)
    case "PATCH":
      guard let offset = try number(Field.offset, head.fields, key) else {
        throw Failure(.badRequest, "PUT \(key): \(Field.offset) is missing; HEAD of the upload tells it")
      }
      return .append(handle, offset: offset)
    default:
      throw Failure(.badRequest, "\(head.method) \(key): an upload takes HEAD, PATCH and DELETE; nothing was done")
    }
  }

  /// Returns the PUT that the new upload will be completed as, with the framing of the first request's content.
  private static func put(_ head: HTTPRequestHead, now: HTTPDate) throws(Failure) -> ValueRequest {
    var head = head
    head.method = "PUT"
    if (try? head.bodyFraming()) == BodyFraming.none { head.fields.append("Content-Length", "0") }
    // tus-js-client labels the first bytes like all later ones. That is not the type of the value.
    if head.fields["Content-Type"]?.lowercased() == "application/partial-upload" {
      head.fields.replace("Content-Type", by: ValueFields.standardContentType)
    }
    return try HTTPDialect.valueRequest(head, now: now)
  }

  private mutating func readContent(_ head: HTTPRequestHead) throws(Failure) {
    guard let isLast = try parseBoolean(Field.complete, head.fields) ?? (usesEarlyDraft ? false : nil) else {
      throw refusal("\(Field.complete) is missing")
    }
    (self.isLast, contentBytes) = (isLast, Self.contentBytes(head))
    isWholePart = try parseBoolean(Field.wholePart, head.fields) ?? false
    valueBytes = try Self.number(Field.length, head.fields, key)
    var offset = 0
    var unchecked = isLast ? [] : ["Content-Digest", "Content-MD5"]
    if case .append(_, let start) = action {
      (offset, unchecked) = (start, ["Content-Digest", "Content-MD5", "Repr-Digest"])
    }
    // Interrupted content is kept, so a digest of this request's content could not be verified.
    if let name = unchecked.first(where: { head.fields.contains($0) }) {
      throw refusal("\(name) is not checked here: state Repr-Digest when the upload is created")
    }
    if let text = head.fields[Field.checksum] {
      checksum = ValueChecksum(entityTag: text[...])
      guard checksum != nil else { throw refusal("\(Field.checksum) is not a checksum") }
    }
    guard let end = contentBytes.map({ offset + $0 }) else { return }
    if let valueBytes, isLast ? end != valueBytes : end > valueBytes {
      throw refusal("the content ends at \(end), but \(Field.length) is \(valueBytes)")
    }
    if isLast { valueBytes = end }
  }

  private static func contentBytes(_ head: HTTPRequestHead) -> Int? {
    switch (try? head.bodyFraming()) ?? .chunked {
    case .none: 0
    case .length(let byteCount): byteCount
    case .chunked, .untilEnd, .exactly: nil
    }
  }

  /// Parses a structured-field Boolean (RFC 9651), ignoring its parameters. Returns nil if the field is absent.
  private func parseBoolean(_ name: String, _ fields: HTTPFields) throws(Failure) -> Bool? {
    switch fields.all(name).map({ String($0.prefix { $0 != ";" }) }) {
    case []: return nil
    case ["?0"]: return false
    case ["?1"]: return true
    default: throw refusal("\(name) is neither ?0 nor ?1")
    }
  }

  private static func number(_ name: String, _ fields: HTTPFields, _ key: Key) throws(Failure) -> Int? {
    let texts = fields.all(name)
    if texts.isEmpty { return nil }
    guard texts.count == 1, let number = Int(decimalDigits: texts[0]), number <= HTTPHeadLimits.bodyBytesMax else {
      throw Failure(.badRequest, "PUT \(key): \(name) is not a number of bytes; nothing was done")
    }
    return number
  }

  private func refusal(_ reason: String) -> Failure { Failure(.badRequest, "\(subject): \(reason); nothing was done") }
}

/// Stores an upload's PUT in the upload's record, and restores it from there.
extension ValueRequest {
  /// The request's metadata, digests and preconditions, as header lines.
  package var creationHeaderLines: [UInt8] {
    var fields: HTTPFields = [:]
    PeerProtocol.appendStorageOptions(options, to: &fields)
    preconditions.append(to: &fields)
    return fields.lines
  }

  /// Creates a PUT without a body from the format of `creationHeaderLines`.
  package init(_ key: Key, creationHeaderLines: [UInt8], now: HTTPDate) throws(Failure) {
    self.init(.put, key)
    do throws(HTTPSyntaxError) {
      let fields = try HTTPFields.parse(section: creationHeaderLines)
      preconditions = try Preconditions(fields, now: now)
      try HTTPDialect.readStorageOptions(fields, &self)
    } catch {
      throw Failure(error)
    }
  }
}

/// Records the access key that owns an upload. The name is an extra line in `creationHeaderLines`, which earlier
/// releases keep and ignore.
extension UploadRecord {
  private static let tokenField = "Kvnode-Token-Name"

  package mutating func bind(toToken name: String) {
    creationHeaderLines += ([Self.tokenField: name] as HTTPFields).lines
  }

  /// Returns whether a client with the named access key may use the upload. Any client may use an upload that an
  /// anonymous client or an earlier release began.
  package func admits(token name: String?) -> Bool {
    guard let fields = try? HTTPFields.parse(section: creationHeaderLines) else { return false }
    return fields[Self.tokenField].map { $0 == name } ?? true
  }
}
