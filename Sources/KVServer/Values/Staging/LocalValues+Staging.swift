import KVCore
import KVHTTP
import KVLinux
import KVReplica
import KVStore

/// Serves other nodes' requests to read, stage or discard a blob. No votes are involved.
extension LocalValues {
  /// Serves a peer's request about one blob.
  func serve(
    _ blob: BlobRequest, _ request: ValueRequest, _ peers: PeerClient, _ cluster: Cluster, _ body: inout RequestBody
  ) async throws(ExchangeError) -> Answer {
    let upload = blob.id
    switch blob.action {
    case .read, .verify: return try await answer(upload, request)
    case .follow(let offset): return try await answer(upload, request, from: offset)
    case .stage(let staging):
      return try await stageValue(request) { () async throws(ExchangeError) in
        if staging.isChained { return try await receiveInChain(request, as: upload, peers, cluster, &body) }
        return try await receiveToSeal(request, cluster.limits, as: upload, &body)
      }
    case .compose:
      let answer = try await stageValue(request) { () async throws(ExchangeError) in
        try await composeToSeal(request, cluster.limits, as: upload, &body)
      }
      // An owner that was slow to compose the value may meanwhile have been asked to accept it, and have fetched it.
      if await store.blobs.hasAccepted(upload, of: request.key) {
        await store.blobs.dropUpload(upload, of: request.key)
      }
      return answer
    case .discard:
      await store.blobs.dropUpload(upload, of: request.key)
      return Answer(.deleted(request.key, existed: true))
    }
  }

  private func stageValue(_ request: ValueRequest, by receive: () async throws(ExchangeError) -> ReceivedValue)
    async throws(ExchangeError) -> Answer
  {
    // The coordinator may own no copy, and only an owner knows what its file system can store.
    if request.changesHistory(versionRules()) { try request.checkFitsVersions(in: store) }
    let received = try await store.runIncomingTransfer(from: request.origin, receive)
    let value = received.registerValue
    return Answer(
      .stored(request.key, checksum: value.checksum, created: true, digests: received.digests),
      receivedBytes: value.valueBytes)
  }

  private func receiveInChain(
    _ request: ValueRequest, as blobID: BlobID, _ peers: PeerClient, _ cluster: Cluster, _ body: inout RequestBody
  ) async throws(ExchangeError) -> ReceivedValue {
    let size = try checkHead(of: request, cluster.limits)
    var value = try await stage(request, 0)
    let blob = growingBlobs.add(blobID, in: value.sharedFile)
    defer { growingBlobs.remove(blob, blobID) }
    try await body.sendContinue(with: request.valueBytes == nil ? space?.fields : nil)
    var follower = ChainFollower(request, blobID, blob, peers, cluster)
    try await follower.run(into: &value, &body)
    let fields = try await receive(&value, request, size, &body, growing: blob)
    blob.end(isComplete: true)
    return try await seal(&value, fields, request, as: blobID)
  }

  private func answer(_ blob: BlobID, _ request: ValueRequest) async throws(ExchangeError) -> Answer {
    try await store.runOutgoingTransfer(try await open(blob, request)) { value throws(ExchangeError) in
      try answer(value, to: request)
    }
  }

  /// Serves the blob's bytes from `offset` on, without its metadata.
  private func answer(_ blobID: BlobID, _ request: ValueRequest, from offset: Int) async throws(ExchangeError)
    -> Answer
  {
    if let blob = growingBlobs[blobID] {
      let head = HTTPResponseHead(status: 200, fields: ["Transfer-Encoding": "chunked"])
      return Answer(.written(head, []), .growing(Handoff(blob), from: offset))
    }
    let value = try await open(blobID, request).take()
    let offsets = (0..<value.head.byteCount).dropFirst(offset)
    let head = HTTPResponseHead(status: 200, fields: ["Content-Length": "\(offsets.count)"])
    return Answer(.written(head, []), .file(Handoff(value), offsets))
  }

  private func open(_ blob: BlobID, _ request: ValueRequest) async throws(ExchangeError) -> Handoff<StoredValue> {
    let file = try await mappingStoreErrors(request) { () async throws(StoreError) in
      try await store.blobs.openUpload(blob, of: request.key)
    }
    guard let file else { throw .refused(.absent(request.operation, request.key)) }
    return file
  }
}
