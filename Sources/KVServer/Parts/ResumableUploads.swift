import KVCore
import KVDialect
import KVHTTP
import KVLinux
import KVReplica
import KVStore

/// Serves resumable uploads. All their state is in the cluster, as a record and parts, so any node can take any request.
final class ResumableUploads: Sendable {
  private typealias Field = ResumableRequest.Field

  /// What comes whole and has no more bytes is sent anew sooner than it is resumed.
  private static let resumedBytesMin = 1 << 20

  private let values: WholeValues
  /// A client that was cut off asks again while this node still stores what has arrived. It should be told the offset behind that.
  private let turns = Turns<UploadHandle>()

  init(_ values: WholeValues) { self.values = values }

  func answer(
    _ request: ResumableRequest, _ cluster: Cluster, _ body: inout RequestBody
  ) async throws(ExchangeError) -> Answer {
    switch request.action {
    case .create(let put): return try await create(put, request, cluster, &body)
    case .tellOffset(let handle):
      body.answerFields = fields(of: try await load(handle, request, telling: body).record)
      return Answer(.written(HTTPResponseHead(status: 204, fields: ["Cache-Control": "no-store"]), []))
    case .append(let handle, let offset):
      var upload = try await load(handle, request, telling: body)
      if request.isWholePart { return try await addWholePart(at: offset, to: &upload, request, &body) }
      return try await append(at: offset, to: &upload, request, &body)
    case .cancel(let handle):
      var upload = try await load(handle, request, telling: body)
      // A list may be in force, or on its way.
      if upload.record.phase == .listing { try await values.giveUp(upload) } else { try await upload.end() }
      return Answer(.deleted(request.key, existed: true))
    }
  }

  private func create(
    _ stated: ValueRequest, _ request: ResumableRequest, _ cluster: Cluster, _ body: inout RequestBody
  ) async throws(ExchangeError) -> Answer {
    var put = stated
    if request.onlyCreates { put.preconditions.demandAbsence() }
    put.valueBytes = request.valueBytes ?? (request.isLast ? stated.valueBytes : nil)
    // A host of version 0.1.0 would store the list of a composition as the value. None is left once there is a layout.
    let isPossible = cluster.topology.layout != nil || cluster.topology.otherPeers.isEmpty
    let isWorthIt = request.interopVersion != nil && request.valueBytes ?? .max > Self.resumedBytesMin
    if request.isLast, !isPossible || !isWorthIt {
      let answer = try await values.answer(put, &body)
      body.answerFields = [Field.complete: "?1", Field.offset: "\(answer.receivedBytes)"]
      return answer
    }
    guard isPossible else {
      throw .refused(Failure(.notImplemented, "\(put.subject): no resumable uploads before the cluster has started"))
    }
    var upload = try await begin(put, cluster)
    var announced = fields(of: upload.record)
    announced.append("Location", "?\(ResumableRequest.parameter)=\(upload.record.handle)")
    if let version = request.interopVersion {
      announced.append(Field.interopVersion, "\(version)")
      try await body.sendInterim(HTTPResponseHead(status: 104, fields: announced).encoded())
    }
    let answer = try await append(at: 0, to: &upload, request, &body)
    guard !request.isLast else { return answer }
    let head = HTTPResponseHead(status: 201, fields: ["Location": announced["Location"] ?? ""])
    return Answer(.written(head, []), receivedBytes: answer.receivedBytes)
  }

  private func begin(_ put: ValueRequest, _ cluster: Cluster) async throws(ExchangeError) -> PartUpload {
    try put.checkType()
    try await values.files.checkEarly(put)
    var record = UploadRecord(
      .random(), of: put.key, partBytes: values.partBytes(of: put, cluster), byteCount: put.valueBytes)
    record.terms = put.terms
    _ = try refusing { () throws(Failure) in try ValueRequest(put.key, terms: record.terms, now: .now) }
    if put.valueBytes ?? 0 > cluster.configuration.cluster.splitAboveBytes { try put.checkListFields() }
    return try await PartUpload(beginning: record, values)
  }

  private func load(
    _ handle: UploadHandle, _ request: ResumableRequest, telling body: borrowing RequestBody
  ) async throws(ExchangeError) -> PartUpload {
    // The turn may be a completion's, which takes as long as the value is large.
    let upload = try await body.keepInformed(if: request.interopVersion != nil) { () async throws(ExchangeError) in
      try await self.inTurn(handle, request) { [values = self.values] () async throws(ExchangeError) in
        try await PartUpload(at: UploadAddress(handle, of: request.key), values)
      }
    }
    guard let upload, upload.record.key == request.key, upload.record.phase != .cancelled else {
      throw .refused(Failure(.notFound, "\(request.subject): no such upload; it may have expired (UploadExpiry=)"))
    }
    return upload
  }

  private func inTurn<Outcome: Sendable>(
    _ handle: UploadHandle, _ request: ResumableRequest, _ work: () async throws(ExchangeError) -> Outcome
  ) async throws(ExchangeError) -> Outcome {
    guard let outcome = await turns.withTurn(of: handle, { await Result(of: work) }) else {
      throw .refused(Failure(.unavailable, "\(request.subject): too many requests wait for this upload; try again"))
    }
    return try outcome.get()
  }

  /// What answers tell of an upload.
  private func fields(of record: UploadRecord) -> HTTPFields {
    let cluster = values.current.value
    let maxSize = cluster.limits.valueBytesMax.map { ", max-size=\($0)" } ?? ""
    var fields: HTTPFields = [
      Field.complete: record.phase == .complete ? "?1" : "?0", Field.offset: "\(record.offset)",
      Field.limit: "max-age=\(cluster.configuration.s3.uploadExpiry.components.seconds)\(maxSize)",
    ]
    guard let byteCount = record.byteCount else { return fields }
    fields.append(Field.length, "\(byteCount)")
    if byteCount > cluster.configuration.cluster.splitAboveBytes, PartSpread.isPossible(in: cluster) {
      fields.append(Field.partBytes, "\(record.partBytes)")
    }
    return fields
  }

  /// The PUT that the upload comes to.
  private func put(of upload: PartUpload, _ request: ResumableRequest) throws(ExchangeError) -> ValueRequest {
    let record = upload.record
    var put = try refusing { () throws(Failure) in try ValueRequest(record.key, terms: record.terms, now: .now) }
    put.valueBytes = record.byteCount ?? request.valueBytes
    guard request.valueBytes ?? put.valueBytes == put.valueBytes, put.valueBytes ?? .max >= record.offset else {
      throw .refused(Failure(.badRequest, "\(put.subject): the request says another length than the upload has"))
    }
    if request.onlyCreates { put.preconditions.demandAbsence() }
    return put
  }

  // MARK: Bytes

  private func append(
    at offset: Int, to upload: inout PartUpload, _ request: ResumableRequest, _ body: inout RequestBody
  ) async throws(ExchangeError) -> Answer {
    guard offset == upload.record.offset else {
      body.answerFields = [Field.complete: "?0", Field.offset: "\(upload.record.offset)"]
      throw .refused(
        Failure(
          .conflict, "\(request.subject): the upload has \(upload.record.offset) bytes, not \(offset): go on there"))
    }
    var put = try put(of: upload, request)
    let isChanged =
      put.valueBytes != upload.record.byteCount || upload.record.parts.last?.offsets.upperBound ?? 0 > offset
    if isChanged, upload.record.phase == .open {
      // Whole parts behind a gap would make the offset jump amid this request.
      try await upload.change { record in
        record.byteCount = put.valueBytes
        record.parts.removeAll { $0.offsets.lowerBound >= offset }
      }
    }
    var source = PartSource(request: put, offset: offset, keepsFragments: true)
    if offset == 0, !upload.isOneFile(put.valueBytes ?? 0) { source.digests = WholeDigests(put) }
    while try await body.hasMore(about: put) {
      try await inTurn(upload.record.handle, request) { () async throws(ExchangeError) in
        try await upload.appendPart(&body, &source)
      }
    }
    guard request.isLast else {
      body.answerFields = fields(of: upload.record)
      body.answerFields?.replace(Field.complete, by: "?0")
      return Answer(.written(HTTPResponseHead(status: 204), []), receivedBytes: source.offset - offset)
    }
    let (size, end) = (ValueSize(of: put, limits: values.current.value.limits), source.offset)
    try refusing { () throws(Failure) in try size.checkComplete(end) }
    put.valueBytes = end
    return Answer(try await complete(upload, put, source.digests, request, &body), receivedBytes: end - offset)
  }

  private func addWholePart(
    at offset: Int, to upload: inout PartUpload, _ request: ResumableRequest, _ body: inout RequestBody
  ) async throws(ExchangeError) -> Answer {
    let (record, stretch) = (upload.record, upload.record.stretch(at: offset))
    guard fields(of: record).contains(Field.partBytes), offset < record.byteCount ?? 0, !request.isLast,
      stretch.lowerBound == offset, stretch.count == body.reader.announcedBytes
    else {
      let reason = "\(Field.wholePart) needs \(Field.complete): ?0 and exactly one part of \(Field.partBytes)"
      throw .refused(Failure(.badRequest, "\(request.subject): \(reason)"))
    }
    var source = PartSource(request: try put(of: upload, request), offset: offset, isSideBySide: true)
    try await upload.append(&body, &source)
    var told: HTTPFields = [Field.complete: "?0"]
    upload.record.fragments(at: offset).first?.checksum.appendEntityTag(to: &told)
    return Answer(.written(HTTPResponseHead(status: 204, fields: told), []), receivedBytes: stretch.count)
  }

  /// Stores the value, also if the client leaves meanwhile. An upload that is refused for good is removed, unless it is in doubt.
  private func complete(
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
        try await self.inTurn(upload.record.handle, request) { () async throws(ExchangeError) in
          var upload = upload
          return try await upload.complete(put, known)
        }
      }
      body.answerFields = completed
      return response
    } catch {
      guard case .refused(let failure) = error, !failure.isOurs, failure.kind != .conflict else { throw error }
      var upload = upload
      if (try? await upload.reload()) == true, upload.record.phase != .complete, upload.record.attempts.isEmpty {
        _ =
          upload.record.phase == .listing ? try? await values.giveUp(upload, isRefused: true) : try? await upload.end()
      }
      body.answerFields = completed
      throw error
    }
  }
}
