import KVCore
import KVHTTP
import KVLinux
import KVReplica
import KVStore
import KVWire

/// Writes whose value may have to be stored in parts.
///
/// If the length is stated, the node that received the request splits the value as it arrives. Otherwise the value goes
/// to its key's owner like any other, and the owner splits it once it has outgrown one file.
extension LargeValues {
  func write(
    _ request: ValueRequest, _ cluster: Cluster, _ body: inout RequestBody
  ) async throws(ExchangeError) -> Answer {
    guard request.operation == .put else { return try await singleFiles.write(request, &body) }
    if request.relayMark == nil { try request.checkType() }
    if request.options.isComposed { return try await compose(request, cluster, &body) }
    var request = request
    guard PartSpread.isPossible(in: cluster) else {
      if request.relayMark == nil { request.options.requiredFreeBytes = nil }
      return try await singleFiles.write(request, &body)
    }
    guard let valueBytes = request.valueBytes else { return try await putOfUnknownLength(request, cluster, &body) }
    let neededBytes = max(valueBytes, request.options.requiredFreeBytes ?? 0)
    if neededBytes > cluster.configuration.cluster.splitAboveBytes {
      do throws(ExchangeError) { return try await putInParts(request, cluster, &body) } catch {
        // Until all hosts support parts, the value is stored as one file.
        guard error.kind == .notImplemented, !body.isBodyRequested else { throw error }
      }
    }
    if neededBytes <= PartSize.splitBytesMin { request.options.requiredFreeBytes = nil }
    do throws(ExchangeError) { return try await singleFiles.write(request, &body) } catch let refusal {
      guard refusal.kind == .diskFull, !body.isBodyRequested, neededBytes > PartSize.splitBytesMin else {
        throw refusal
      }
      do throws(ExchangeError) { return try await putInParts(request, cluster, &body) } catch {
        throw body.isBodyRequested ? error : refusal
      }
    }
  }

  private func putInParts(
    _ request: ValueRequest, _ cluster: Cluster, _ body: inout RequestBody
  ) async throws(ExchangeError) -> Answer {
    try await singleFiles.checkPreconditionsEarly(request)
    var upload = try await begin(request, partBytes: partBytes(of: request, cluster), cluster)
    let digests = WholeDigests(request)
    var source = PartSource(request: request, offset: 0, digests: digests)
    let response = try await upload.run { upload throws(ExchangeError) in
      try await upload.append(&body, &source)
      try mappingFailures { () throws(Failure) in
        try ValueSizeCheck(of: request, limits: cluster.limits).checkComplete(source.offset)
      }
      return try await upload.commitList(request, try digests.finish())
    }
    return Answer(response, receivedBytes: source.offset)
  }

  /// Returns the part size for a PUT's value.
  func partBytes(of request: ValueRequest, _ cluster: Cluster) -> Int {
    PartSize.bytes(
      splitAboveBytes: cluster.configuration.cluster.splitAboveBytes, diskBytes: hosts.own.smallestDiskBytes,
      valueBytes: request.valueBytes)
  }

  private func begin(
    _ request: ValueRequest, partBytes: Int, _ cluster: Cluster
  ) async throws(ExchangeError) -> PartUpload {
    try request.checkListFields()
    let spread = try await PartSpread(for: request, hosts, cluster)
    let record = UploadRecord(.random(), of: request.key, partBytes: partBytes, byteCount: request.valueBytes)
    var upload = try await PartUpload(beginning: record, keeping: UploadLease.fields, self)
    upload.spread = spread
    return upload
  }

  // MARK: Values of unknown length

  private func putOfUnknownLength(
    _ request: ValueRequest, _ cluster: Cluster, _ body: inout RequestBody
  ) async throws(ExchangeError) -> Answer {
    func put(_ request: ValueRequest, _ body: inout RequestBody) async throws(ExchangeError) -> FileOutcome {
      try await singleFiles.putFirstFile(request, splitAboveBytes: cluster.configuration.cluster.splitAboveBytes, &body)
    }
    switch request.relayMark == nil
      ? try await singleFiles.write(request, &body, by: put) : try await put(request, &body)
    {
    case .done(let answer): return answer
    case .outgrown(let first): return try await putRest(of: request, after: first, &body)
    }
  }

  /// Finishes a PUT that has outgrown its first file. Stores the rest of the client's bytes first, so that the
  /// connection does not stall, and then splits the first file into parts.
  private func putRest(
    of request: ValueRequest, after first: FirstFile, _ body: inout RequestBody
  ) async throws(ExchangeError) -> Answer {
    var source = PartSource(request: request, offset: first.byteCount)
    var unread: Handoff<StoredValue>? = first.file
    let outcome = await Result(of: { () async throws(ExchangeError) in
      var upload = try await begin(request, partBytes: first.partBytes, current.value)
      return try await upload.run { upload throws(ExchangeError) in
        try await upload.append(&body, &source)
        unread = nil
        let committed = try await body.keepInformed(if: request.relayMark != nil) { [upload] in
          await self.commit(upload, request, beginningWith: first.file)
        }
        upload = committed.upload
        return try committed.outcome.get()
      }
    })
    if let unread { await singleFiles.local.store.close(unread) }
    return Answer(try outcome.get(), receivedBytes: source.offset)
  }

  /// Adds the file's bytes at offset 0 and stores the part list. The upload is returned even on failure, because the
  /// caller must still end it.
  private func commit(
    _ upload: PartUpload, _ request: ValueRequest, beginningWith file: Handoff<StoredValue>
  ) async -> (upload: PartUpload, outcome: Result<Response, ExchangeError>) {
    var (upload, source) = (upload, PartSource(request: request, offset: 0))
    let outcome = await Result(of: { () async throws(ExchangeError) in
      try await singleFiles.local.withBody(of: file, about: request.subject) { bytes throws(ExchangeError) in
        try await upload.append(&bytes, &source)
      }
      return try await upload.commitList(request, nil)
    })
    return (upload, outcome)
  }
}

extension PartUpload {
  /// Runs an upload that consists of a single request, and then ends it. If a failed commit may still take effect, the
  /// record stays to protect the parts.
  fileprivate mutating func run(
    _ work: (inout PartUpload) async throws(ExchangeError) -> Response
  ) async throws(ExchangeError) -> Response {
    let outcome = await Result(of: { () async throws(ExchangeError) in
      try await UploadLease.withRenewal(of: self) { () async throws(ExchangeError) in try await work(&self) }
    })
    guard case .failure(let error) = outcome else {
      _ = try? await end()
      return try outcome.get()
    }
    if record.phase == .listing {
      guard case .refused(let failure) = error, failure.isCertainlyUnwritten else { throw error }
    }
    _ = try? await end(isRefused: true)
    throw error
  }
}

extension ValueRequest {
  /// Fails if a client's value has a Content-Type that would be mistaken for a part list.
  func checkType() throws(ExchangeError) {
    // A joining host imports the values that an earlier release stored, with their original times.
    let isBrought = options.storedAtNanoseconds != nil
    guard isBrought ? options.fields.isPartList : options.fields.hasReservedType else { return }
    throw .refused(
      Failure(.badRequest, "\(subject): the Content-Type \(PartListMetadata.mediaType) is the nodes' own: use another"))
  }
}
