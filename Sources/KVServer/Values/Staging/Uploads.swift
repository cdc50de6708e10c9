import KVCore
import KVLinux
import KVReplica
import KVStore

/// What other nodes want of an upload: its bytes, to bring some, or to take them back. Nothing is decided here.
extension LocalValues {
  /// Answers what is asked about an upload.
  func serve(
    _ blob: BlobRequest, _ request: ValueRequest, _ limits: Limits, _ body: inout RequestBody
  ) async throws(ExchangeError) -> Answer {
    let upload = blob.id
    switch blob.action {
    case .read, .verify: return try await answer(upload, request)
    case .stage:
      let descriptor = try await store.receiving(from: request.origin) { () async throws(ExchangeError) in
        try await receiveToSeal(request, limits, as: upload, nil, &body).descriptor
      }
      // An owner that was slow to make a value may have been asked to accept it meanwhile, and have fetched it.
      if request.options.isComposed, await store.hasAccepted(upload, of: request.key) {
        await store.dropUpload(upload, of: request.key)
      }
      return Answer(
        .stored(request.key, checksum: descriptor.checksum, created: true), receivedBytes: descriptor.valueBytes)
    case .discard:
      await store.dropUpload(upload, of: request.key)
      return Answer(.deleted(request.key, existed: true))
    }
  }

  private func answer(_ upload: VersionID, _ request: ValueRequest) async throws(ExchangeError) -> Answer {
    let file = try await mappingStoreErrors(request) { () async throws(StoreError) in
      try await store.openUpload(upload, of: request.key)
    }
    guard let file else { throw .refused(.absent(request.operation, request.key)) }
    return try await store.using(file) { value throws(ExchangeError) in try answer(value, to: request) }
  }
}
