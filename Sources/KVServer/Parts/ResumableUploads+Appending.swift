import KVCore
import KVHTTP
import KVLinux
import KVReplica

/// Handles the requests that append bytes to a resumable upload, and completes the upload.
extension ResumableUploads {
  /// Appends the request's content, and stores the value if this request is the last.
  func append(
    at offset: Int, to upload: inout PartUpload, _ request: ResumableRequest, _ body: inout RequestBody
  ) async throws(ExchangeError) -> Answer {
    var put: ValueRequest
    var digests: WholeDigests?
    do throws(ExchangeError) {
      if try await isRepeat(at: offset, of: upload.record, request, &body) {
        put = try self.putRequest(of: upload, request)
      } else {
        try check(offset, upload.record, request)
        put = try self.putRequest(of: upload, request)
        digests = try await receive(put, into: &upload, request, &body)
      }
    } catch {
      if error.kind == .conflict { _ = try? await upload.reload() }
      body.answerFields = [Field.complete: "?0"]
      if upload.record.phase != .cancelled { body.answerFields?.append(Field.offset, "\(upload.record.offset)") }
      throw error
    }
    let end = upload.record.offset
    body.answerFields = fields(of: upload, request)
    guard request.isLast || request.usesEarlyDraft && end == put.valueBytes else {
      let status = if case .append = request.action, !request.usesEarlyDraft { 204 } else { 201 }
      return Answer(.written(HTTPResponseHead(status: status), []), receivedBytes: end - offset)
    }
    let size = ValueSizeCheck(of: put, limits: values.current.value.limits)
    try mappingFailures { () throws(Failure) in try size.checkComplete(end) }
    put.valueBytes = end
    return Answer(try await complete(upload, put, digests, request, &body), receivedBytes: end - offset)
  }

  /// Refuses content that does not continue the upload.
  private func check(_ offset: Int, _ record: UploadRecord, _ request: ResumableRequest) throws(ExchangeError) {
    if record.phase == .complete, request.usesEarlyDraft || offset == record.offset {
      throw .refused(Failure(.badRequest, "\(request.subject): the upload is complete, and takes nothing more"))
    }
    guard offset == record.offset else {
      let reason = "the upload has \(record.offset) bytes, not \(offset): go on there"
      throw .refused(Failure(.conflict, "\(request.subject): \(reason)"))
    }
    guard let byteCount = record.byteCount, offset + (request.contentBytes ?? 0) > byteCount else { return }
    throw .refused(Failure(.badRequest, "\(request.subject): the upload has only \(Counted(byteCount, "byte"))"))
  }

  /// Stores the content at the end of the upload. Returns the digests if they have seen all bytes of a value in parts.
  private func receive(
    _ put: ValueRequest, into upload: inout PartUpload, _ request: ResumableRequest, _ body: inout RequestBody
  ) async throws(ExchangeError) -> WholeDigests? {
    let offset = upload.record.offset
    let isChanged =
      put.valueBytes != upload.record.byteCount || upload.record.parts.last?.offsets.upperBound ?? 0 > offset
    if isChanged, upload.record.phase == .open {
      // Parts beyond a gap are dropped, because they would make the offset jump during this request.
      try await upload.change { record in
        record.byteCount = put.valueBytes
        record.parts.removeAll { $0.offsets.lowerBound >= offset }
      }
    }
    var source = PartSource(request: put, offset: offset, keepsFragments: true)
    let claim = QuotaClaim(of: put.key.bytes, in: values.quotaLedger, values.current)
    defer { claim?.end() }
    try await claim?.grow(to: body.reader.announcedBytes)
    source.admit = { end throws(ExchangeError) in try await claim?.grow(to: end - offset) }
    if offset == 0, !upload.isOneFile(put.valueBytes ?? 0) { source.digests = WholeDigests(put) }
    while try await body.hasMore(about: put) {
      guard source.offset != put.valueBytes else {
        // The upload has reached its stated length, so a later request would store a truncated value. It is therefore
        // ended.
        if upload.record.phase == .open { try await upload.end() }
        let reason = "more than the stated \(Counted(source.offset, "byte")) arrived; begin a new upload"
        throw .refused(Failure(.badRequest, "\(request.subject): \(reason)"))
      }
      try await withUploadLock(upload.record.handle, request) { () async throws(ExchangeError) in
        try await upload.appendPart(&body, &source)
      }
      claim?.end(upTo: source.offset - offset)
    }
    return source.digests
  }

  /// Returns whether this request is a retry of the last request of an upload that has all its bytes. If it may be, its
  /// content is read and discarded.
  private func isRepeat(
    at offset: Int, of record: UploadRecord, _ request: ResumableRequest, _ body: inout RequestBody
  ) async throws(ExchangeError) -> Bool {
    let end = record.offset
    guard request.isLast || request.usesEarlyDraft, end == record.byteCount, offset < end || record.phase == .complete,
      offset <= end, request.contentBytes ?? end - offset == end - offset
    else { return false }
    // Bytes from the middle of a part cannot be compared, and must not have a value stored that the client did not
    // send.
    guard record.phase == .complete || record.parts.contains(where: { $0.offsets.lowerBound == offset }) else {
      return false
    }
    let put = ValueRequest(.put, record.key)
    guard try await body.hasMore(about: put) else { return offset == end }
    var position = offset
    // Another client may have sent different bytes. This is detected as far as the record has checksums for them.
    for part in record.parts where part.offsets.lowerBound >= offset {
      guard try await body.checksum(ofNext: part.offsets.lowerBound - position, about: put) != nil,
        try await body.checksum(ofNext: part.offsets.count, about: put) == part.checksum
      else { return false }
      position = part.offsets.upperBound
    }
    guard try await body.checksum(ofNext: end - position, about: put) != nil else { return false }
    return try await !body.hasMore(about: put)
  }

  func addWholePart(
    at offset: Int, to upload: inout PartUpload, _ request: ResumableRequest, _ body: inout RequestBody
  ) async throws(ExchangeError) -> Answer {
    let (record, stretch) = (upload.record, upload.record.partRange(at: offset))
    guard fields(of: upload, request).contains(Field.partBytes), offset < record.byteCount ?? 0, !request.isLast,
      stretch.lowerBound == offset, stretch.count == body.reader.announcedBytes
    else {
      let reason = "\(Field.wholePart) needs \(Field.complete): ?0 and exactly one part of \(Field.partBytes)"
      throw .refused(Failure(.badRequest, "\(request.subject): \(reason)"))
    }
    var source = PartSource(request: try putRequest(of: upload, request), offset: offset, isParallel: true)
    let credit = QuotaClaim.Credit(name: Key.explicitSlotPrefix + "\(record.handle)/\(offset)".utf8) {
      QuotaClaim.Allowance(bytes: record.fragments(at: offset).reduce(0) { $0 + $1.offsets.count })
    }
    let claim = QuotaClaim(of: record.key.bytes, in: values.quotaLedger, values.current, credit: credit)
    defer { claim?.end() }
    try await claim?.grow(to: stretch.count)
    try await upload.append(&body, &source)
    var reported = HTTPFields()
    upload.record.fragments(at: offset).first?.checksum.appendEntityTag(to: &reported)
    return Answer(.written(HTTPResponseHead(status: 204, fields: reported), []), receivedBytes: stretch.count)
  }

  /// Stores the value, even if the client disconnects meanwhile. An upload that is refused permanently is removed,
  /// unless an earlier attempt is in doubt.
  func complete(
    _ upload: PartUpload, _ put: ValueRequest, _ digests: WholeDigests?, _ request: ResumableRequest,
    _ body: inout RequestBody
  ) async throws(ExchangeError) -> Response {
    let completed: HTTPFields = [Field.complete: "?1", Field.offset: "\(put.valueBytes ?? 0)"]
    do throws(ExchangeError) {
      var known = try digests?.finish()
      if known == nil, let checksum = request.checksum, put.options.digests.isEmpty, put.options.wantedDigests.isEmpty {
        known = WholeDigests.Sums(checksum: checksum, digests: nil)
      }
      let response = try await body.keepInformed(if: request.interopVersion != nil) {
        [known] () async throws(ExchangeError) in
        try await self.withUploadLock(upload.record.handle, request) { () async throws(ExchangeError) in
          var upload = upload
          return try await upload.complete(put, known)
        }
      }
      body.answerFields = completed
      return response
    } catch {
      guard case .refused(let failure) = error, !failure.isServerError, failure.kind != .conflict else { throw error }
      var upload = upload
      if (try? await upload.reload()) == true, upload.record.phase != .complete, upload.record.attempts.isEmpty {
        _ =
          upload.record.phase == .listing ? try? await values.abort(upload, isRefused: true) : try? await upload.end()
      }
      body.answerFields = completed
      throw error
    }
  }
}

extension RequestBody {
  /// Reads the next `byteCount` bytes and returns their checksum, or nil if the body ends first.
  fileprivate mutating func checksum(ofNext byteCount: Int, about put: ValueRequest) async throws(ExchangeError)
    -> ValueChecksum?
  {
    let checksum = Checksum()
    var (missingBytes, turn) = (byteCount, TimeSlice())
    while missingBytes > 0 {
      guard !reader.isComplete else { return nil }
      let piece = try await receivePiece(about: put, bytesMax: missingBytes)
      piece.withBytes { checksum.update($0) }
      missingBytes -= piece.count
      await turn.moved(piece.count)
    }
    return checksum.value
  }
}
