import KVCore
import KVDialect
import KVHTTP
import KVLinux
import KVReplica
import KVStore

/// Serves resumable uploads. All their state is in the cluster, as a record and parts, so any node can take any
/// request.
final class ResumableUploads: Sendable {
  typealias Field = ResumableRequest.Field

  /// An upload that arrives in one request and is no larger than this is stored as a plain PUT, because sending it
  /// again is faster than resuming it.
  private static let resumedBytesMin = 1 << 20

  let values: LargeValues
  /// Serializes the requests of each upload. A disconnected client may ask for the offset while this node is still
  /// storing the bytes that have arrived, and the offset should include them.
  private let uploadLocks = KeyedLock<UploadHandle>()

  init(_ values: LargeValues) { self.values = values }

  func answer(
    _ request: ResumableRequest, _ cluster: Cluster, _ body: inout RequestBody
  ) async throws(ExchangeError) -> Answer {
    switch request.action {
    case .create(let put): return try await create(put, request, cluster, &body)
    case .getOffset(let handle):
      return try await reportOffset(of: try await load(handle, request, telling: body), request, &body)
    case .append(let handle, let offset):
      body.answerFields = [Field.complete: "?0"]
      var upload = try await load(handle, request, telling: body)
      if request.isWholePart { return try await addWholePart(at: offset, to: &upload, request, &body) }
      return try await append(at: offset, to: &upload, request, &body)
    case .cancel(let handle):
      let upload = try await load(handle, request, telling: body, isCancelling: true)
      try await values.cancel(upload, about: request.subject)
      return Answer(.deleted(request.key, existed: true))
    }
  }

  private func reportOffset(
    of upload: PartUpload, _ request: ResumableRequest, _ body: inout RequestBody
  ) async throws(ExchangeError) -> Answer {
    var reported = fields(of: upload, request)
    // The last request has failed, or its node has died. A client of an early draft would report success without
    // another request, so the upload is completed now.
    if request.usesEarlyDraft, upload.record.isUnfinished, upload.record.offset == upload.record.byteCount {
      _ = try await complete(upload, try putRequest(of: upload, request), nil, request, &body)
      reported.replace(Field.complete, by: "?1")
    }
    body.answerFields = reported
    return Answer(.written(HTTPResponseHead(status: 204, fields: ["Cache-Control": "no-store"]), []))
  }

  private func create(
    _ stated: ValueRequest, _ request: ResumableRequest, _ cluster: Cluster, _ body: inout RequestBody
  ) async throws(ExchangeError) -> Answer {
    var put = applyingRequester(stated, by: request)
    put.valueBytes = request.valueBytes ?? (request.isLast ? stated.valueBytes : nil)
    // The owners of the parts are not known before there is a layout.
    let isPossible = cluster.topology.layout != nil || cluster.topology.otherPeers.isEmpty
    // A request without content cannot be interrupted before the final response, so it needs no interim response.
    let announces = request.interopVersion != nil && body.acceptsProgress && request.contentBytes != 0
    if request.isLast, !isPossible || !announces || request.valueBytes ?? .max <= Self.resumedBytesMin {
      let answer = try await values.answer(put, &body)
      body.answerFields = [Field.complete: "?1", Field.offset: "\(put.valueBytes ?? answer.receivedBytes)"]
      // Names an upload that does not exist. With the key's own URL, a client that cancels would delete the value.
      if request.usesEarlyDraft { body.answerFields?.append("Location", Self.location(of: .random())) }
      return answer
    }
    guard isPossible else {
      throw .refused(Failure(.notImplemented, "\(put.subject): no resumable uploads before the cluster has started"))
    }
    var upload = try await begin(put, for: request.tokenName, cluster)
    let location = Self.location(of: upload.record.handle)
    if announces, let version = request.interopVersion {
      var announced = fields(of: upload, request)
      announced.append(contentsOf: ["Location": location, Field.interopVersion: "\(version)"])
      try await body.sendInterim(HTTPResponseHead(status: 104, fields: announced).encoded())
    }
    // In later drafts, the response that completes an upload is that of the PUT itself, without the upload's location.
    defer {
      if request.usesEarlyDraft || body.answerFields?[Field.complete] != "?1" {
        body.answerFields?.append("Location", location)
      }
    }
    return try await append(at: 0, to: &upload, request, &body)
  }

  private static func location(of handle: UploadHandle) -> String { "?\(ResumableRequest.parameter)=\(handle)" }

  private func begin(
    _ put: ValueRequest, for tokenName: String?, _ cluster: Cluster
  ) async throws(ExchangeError) -> PartUpload {
    try put.checkType()
    guard put.options.versionTerms.expectedVersion == nil else {
      throw .refused(
        Failure(.badRequest, "\(put.subject): a resumable upload takes no \(VersioningOptions.expectedField)"))
    }
    try await values.singleFiles.checkPreconditionsEarly(put)
    // The whole value must fit into the quota now. Its bytes are claimed again as they arrive.
    let claim = QuotaClaim(of: put.key.bytes, in: values.quotaLedger, values.current)
    defer { claim?.end() }
    try await claim?.grow(to: Charge.bytesMin + min(put.valueBytes ?? 0, PrefixQuota.byteCounts.upperBound))
    var record = UploadRecord(
      .random(), of: put.key, partBytes: values.partBytes(of: put, cluster), byteCount: put.valueBytes)
    record.creationHeaderLines = put.creationHeaderLines
    if let tokenName { record.bind(toToken: tokenName) }
    _ = try mappingFailures { () throws(Failure) in
      try ValueRequest(put.key, creationHeaderLines: record.creationHeaderLines, now: .now)
    }
    if put.valueBytes ?? 0 > cluster.configuration.cluster.splitAboveBytes { try put.checkListFields() }
    return try await PartUpload(beginning: record, values)
  }

  private func load(
    _ handle: UploadHandle, _ request: ResumableRequest, telling body: borrowing RequestBody, isCancelling: Bool = false
  ) async throws(ExchangeError) -> PartUpload {
    // The lock may be held by a completion, whose duration grows with the size of the value.
    let upload = try await body.keepInformed(if: request.interopVersion != nil) { () async throws(ExchangeError) in
      try await self.withUploadLock(handle, request) { [values = self.values] () async throws(ExchangeError) in
        try await PartUpload(at: UploadAddress(handle, of: request.key), values)
      }
    }
    guard let upload, upload.record.key == request.key, upload.record.phase != .cancelled else {
      throw .refused(Failure(.notFound, "\(request.subject): no such upload; it may have expired (UploadExpiry=)"))
    }
    guard isCancelling || !upload.record.attempts.isAborting else {
      throw .refused(Failure(.notFound, "\(request.subject): the upload is being cancelled; begin a new one"))
    }
    // The status is 404 rather than 403 because clients then begin a new upload, so a client whose access key was
    // replaced is not stuck.
    let knowsTokens = values.current.value.access.hasTokens
    guard !knowsTokens || upload.record.admits(token: request.tokenName) else {
      throw .refused(
        Failure(.notFound, "\(request.subject): another access key has begun this upload; begin a new one"))
    }
    return upload
  }

  func withUploadLock<Outcome: Sendable>(
    _ handle: UploadHandle, _ request: ResumableRequest, _ work: () async throws(ExchangeError) -> Outcome
  ) async throws(ExchangeError) -> Outcome {
    guard let outcome = await uploadLocks.withLock(of: handle, { await Result(of: work) }) else {
      throw .refused(Failure(.unavailable, "\(request.subject): too many requests wait for this upload; try again"))
    }
    return try outcome.get()
  }

  /// Returns the response fields that describe the state of an upload.
  func fields(of upload: PartUpload, _ request: ResumableRequest) -> HTTPFields {
    let (record, cluster) = (upload.record, values.current.value)
    let lifetime = max(cluster.configuration.s3.uploadExpiry - max(upload.changedAt.age, .zero), .zero)
    let maxSize = cluster.limits.valueBytesMax.map { ", max-size=\($0)" } ?? ""
    var fields: HTTPFields = [
      Field.complete: record.phase == .complete ? "?1" : "?0", Field.offset: "\(record.offset)",
      Field.limit: "\(request.usesEarlyDraft ? "expires" : "max-age")=\(lifetime.components.seconds)\(maxSize)",
    ]
    guard let byteCount = record.byteCount else { return fields }
    fields.append(Field.length, "\(byteCount)")
    if byteCount > cluster.configuration.cluster.splitAboveBytes, PartSpread.isPossible(in: cluster) {
      fields.append(Field.partBytes, "\(record.partBytes)")
    }
    return fields
  }

  /// Returns the PUT that stores the upload's value.
  func putRequest(of upload: PartUpload, _ request: ResumableRequest) throws(ExchangeError) -> ValueRequest {
    let record = upload.record
    var put = try mappingFailures { () throws(Failure) in
      try ValueRequest(record.key, creationHeaderLines: record.creationHeaderLines, now: .now)
    }
    put.valueBytes = record.byteCount ?? request.valueBytes
    guard request.valueBytes ?? put.valueBytes == put.valueBytes, put.valueBytes ?? .max >= record.offset else {
      throw .refused(Failure(.badRequest, "\(put.subject): the request says another length than the upload has"))
    }
    return applyingRequester(put, by: request)
  }

  /// Adds to a PUT what depends on the requester's access key: the create-only restriction and the writer's name.
  private func applyingRequester(_ put: ValueRequest, by request: ResumableRequest) -> ValueRequest {
    var put = put
    if request.onlyCreates { put.preconditions.requireAbsence() }
    put.options.versionTerms.writer = values.current.value.writer(request.tokenName)
    return put
  }
}
