import KVCore
import KVHTTP
import KVLinux
import KVReplica
import KVStore
import KVWire

/// Writes that may end in parts.
///
/// If the length is stated, the node that was asked splits the value as it comes. If not, the value goes to its key's owner like any
/// other, and that one splits it once it has outgrown one file.
extension LargeValues {
  func write(
    _ request: ValueRequest, _ cluster: Cluster, _ body: inout RequestBody
  ) async throws(ExchangeError) -> Answer {
    guard request.operation == .put else { return try await singleFiles.write(request, &body) }
    if request.relayed == nil { try request.checkType() }
    if request.options.isComposed { return try await compose(request, cluster, &body) }
    var request = request
    guard PartSpread.isPossible(in: cluster) else {
      if request.relayed == nil { request.options.roomBytes = nil }
      return try await singleFiles.write(request, &body)
    }
    guard let valueBytes = request.valueBytes else { return try await putUnmeasured(request, cluster, &body) }
    let neededBytes = max(valueBytes, request.options.roomBytes ?? 0)
    if neededBytes > cluster.configuration.cluster.splitAboveBytes {
      do throws(ExchangeError) { return try await putInParts(request, cluster, &body) } catch {
        // Until all hosts are upgraded, values are stored as before.
        guard error.kind == .notImplemented, !body.isInvited else { throw error }
      }
    }
    if neededBytes <= PartSize.splitBytesMin { request.options.roomBytes = nil }
    do throws(ExchangeError) { return try await singleFiles.write(request, &body) } catch let refusal {
      guard refusal.kind == .diskFull, !body.isInvited, neededBytes > PartSize.splitBytesMin else { throw refusal }
      do throws(ExchangeError) { return try await putInParts(request, cluster, &body) } catch {
        throw body.isInvited ? error : refusal
      }
    }
  }

  private func putInParts(
    _ request: ValueRequest, _ cluster: Cluster, _ body: inout RequestBody
  ) async throws(ExchangeError) -> Answer {
    try await singleFiles.checkEarly(request)
    var upload = try await begin(request, partBytes: partBytes(of: request, cluster), cluster)
    let digests = WholeDigests(request)
    var source = PartSource(request: request, offset: 0, digests: digests)
    let response = try await upload.run(self) { upload throws(ExchangeError) in
      try await upload.append(&body, &source)
      try mappingFailures { () throws(Failure) in
        try ValueSize(of: request, limits: cluster.limits).checkComplete(source.offset)
      }
      return try await upload.commitList(request, try digests.finish())
    }
    return Answer(response, receivedBytes: source.offset)
  }

  /// The size of the parts of a PUT's value.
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

  private func putUnmeasured(
    _ request: ValueRequest, _ cluster: Cluster, _ body: inout RequestBody
  ) async throws(ExchangeError) -> Answer {
    func put(_ request: ValueRequest, _ body: inout RequestBody) async throws(ExchangeError) -> FileOutcome {
      try await singleFiles.putFirstFile(request, splitAboveBytes: cluster.configuration.cluster.splitAboveBytes, &body)
    }
    switch request.relayed == nil ? try await singleFiles.write(request, &body, by: put) : try await put(request, &body)
    {
    case .done(let answer): return answer
    case .outgrown(let first): return try await putRest(of: request, after: first, &body)
    }
  }

  /// Goes on with the client's bytes first, so that its connection does not stand still, and then turns the file into parts.
  private func putRest(
    of request: ValueRequest, after first: FirstFile, _ body: inout RequestBody
  ) async throws(ExchangeError) -> Answer {
    var source = PartSource(request: request, offset: first.byteCount)
    var unread: Handoff<StoredValue>? = first.file
    let outcome = await Result(of: { () async throws(ExchangeError) in
      var upload = try await begin(request, partBytes: first.partBytes, current.value)
      return try await upload.run(self) { upload throws(ExchangeError) in
        try await upload.append(&body, &source)
        unread = nil
        let committed = try await body.keepInformed(if: request.relayed != nil) { [upload] in
          await self.commit(upload, request, beginningWith: first.file)
        }
        upload = committed.upload
        return try committed.outcome.get()
      }
    })
    if let unread { await singleFiles.own.store.close(unread) }
    return Answer(try outcome.get(), receivedBytes: source.offset)
  }

  /// Adds the file's bytes at offset 0 and stores the list. The upload is returned in any case, since it is still to be ended.
  private func commit(
    _ upload: PartUpload, _ request: ValueRequest, beginningWith file: Handoff<StoredValue>
  ) async -> (upload: PartUpload, outcome: Result<Response, ExchangeError>) {
    var (upload, source) = (upload, PartSource(request: request, offset: 0))
    let outcome = await Result(of: { () async throws(ExchangeError) in
      try await singleFiles.own.withBody(of: file, about: request.subject) { bytes throws(ExchangeError) in
        try await upload.append(&bytes, &source)
      }
      return try await upload.commitList(request, nil)
    })
    return (upload, outcome)
  }
}

extension PartUpload {
  /// Runs an upload that one request brings all of, and ends it. If its commit may still take effect, the record keeps the parts.
  fileprivate mutating func run(
    _ values: LargeValues, _ work: (inout PartUpload) async throws(ExchangeError) -> Response
  ) async throws(ExchangeError) -> Response {
    let outcome = await Result(of: { () async throws(ExchangeError) in
      try await UploadLease.holding(address, values) { () async throws(ExchangeError) in try await work(&self) }
    })
    guard case .failure(let error) = outcome else {
      _ = try? await end()
      return try outcome.get()
    }
    if record.phase == .listing {
      guard case .refused(let failure) = error, failure.isFinal else { throw error }
    }
    _ = try? await end(isRefused: true)
    throw error
  }
}

extension ValueRequest {
  /// Fails if a client's value would be taken for a list.
  func checkType() throws(ExchangeError) {
    // A host that joins brings the values that an earlier release stored, with their times.
    let isBrought = options.storedAtNanoseconds != nil
    guard isBrought ? options.fields.isPartList : options.fields.hasReservedType else { return }
    throw .refused(
      Failure(.badRequest, "\(subject): the Content-Type \(PartListLabel.mediaType) is the nodes' own: use another"))
  }
}
