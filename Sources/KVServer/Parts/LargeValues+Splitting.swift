import KVCore
import KVHTTP
import KVLinux
import KVReplica
import KVStore
import KVWire
import Synchronization

/// Writes whose value may have to be stored in parts.
///
/// If the length is stated, the node that received the request splits the value as it arrives. Otherwise the value is
/// sent to its key's owners like any other, and is split once it has outgrown one file.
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
      return try await putInParts(request, cluster, &body)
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

  /// Finishes a PUT that has outgrown its first file. That file is split into parts while the rest arrives: the client
  /// must not stall, and a staged file does not survive a restart of its hosts.
  private func putRest(
    of request: ValueRequest, after first: FirstFile, _ body: inout RequestBody
  ) async throws(ExchangeError) -> Answer {
    var upload: PartUpload
    do throws(ExchangeError) { upload = try await begin(request, partBytes: first.partBytes, current.value) } catch {
      await singleFiles.discard(first)
      throw error
    }
    let splitting = FirstFileSplitting()
    var source = PartSource(request: request, offset: first.byteCount, sharesRecord: true)
    source.admit = { _ throws(ExchangeError) in try splitting.check() }
    let response = try await upload.run { upload throws(ExchangeError) in
      let begun = upload
      async let split: Void = splitting.run { () async throws(ExchangeError) in
        try await self.split(first, begun, request)
      }
      let rest = await Result(of: { () async throws(ExchangeError) in try await upload.append(&body, &source) })
      try await body.keepInformed(if: request.relayMark != nil) { await splitting.awaitEnd() }
      await split
      let isOpen = try await upload.reload()
      try rest.get()
      try splitting.check()
      guard isOpen else { throw .refused(upload.conflictFailure) }
      let committed = try await body.keepInformed(if: request.relayMark != nil) { [upload] in
        // The upload is returned even on failure, because the caller must still end it.
        var upload = upload
        let outcome = await Result(of: { () async throws(ExchangeError) in try await upload.commitList(request, nil) })
        return (upload: upload, outcome: outcome)
      }
      upload = committed.upload
      return try committed.outcome.get()
    }
    return Answer(response, receivedBytes: source.offset)
  }

  /// Adds the first file's bytes to the upload, at offset 0.
  private func split(_ first: FirstFile, _ upload: PartUpload, _ request: ValueRequest) async throws(ExchangeError) {
    var (upload, source) = (upload, PartSource(request: request, offset: 0, sharesRecord: true))
    try await singleFiles.withBody(of: first, request) { bytes throws(ExchangeError) in
      try await upload.append(&bytes, &source)
    }
  }
}

/// The outcome of splitting a first file, which the task that receives the rest of the value watches.
private final class FirstFileSplitting: Sendable {
  private let outcome = Mutex<Result<Void, ExchangeError>?>(nil)
  private let ended = Event()

  func run(_ split: @Sendable () async throws(ExchangeError) -> Void) async {
    let result = await Result(of: split)
    outcome.withLock { $0 = result }
    ended.signal()
  }

  /// Throws if the splitting has failed.
  func check() throws(ExchangeError) { try outcome.withLock { $0 }?.get() }

  /// Waits for the end. Each step of the splitting has its own timeout.
  func awaitEnd() async {
    while !Task.isCancelled, await !ended.wait(until: .after(.seconds(60)), for: { outcome.withLock { $0 != nil } }) {}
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
