import KVCore
import KVLinux
import KVReplica
import KVStore

/// What other nodes want of an upload: its bytes, to bring some, or to take them back. Nothing is decided here.
extension LocalValues {
  /// Answers what is asked about an upload.
  func serve(
    _ upload: UploadID, _ request: ValueRequest, _ limits: Limits, _ body: inout RequestBody
  ) async throws(ExchangeError) -> Answer {
    try await onDisk(for: request) { () async throws(ExchangeError) in
      switch request.operation {
      case .get, .head: return try answer(upload, request)
      case .put:
        let descriptor = try await receiveToSeal(request, limits, as: upload, nil, &body).descriptor
        // An owner that was slow to make a value may have been asked to accept it meanwhile, and have fetched it.
        if request.options.isComposed, store.hasAccepted(upload, of: request.key) {
          store.dropUpload(upload, of: request.key)
        }
        return Answer(
          .stored(request.key, checksum: descriptor.checksum, created: true), receivedBytes: descriptor.valueBytes)
      case .delete:
        store.dropUpload(upload, of: request.key)
        return Answer(.deleted(request.key, existed: true))
      }
    }
  }

  private func answer(_ upload: UploadID, _ request: ValueRequest) throws(ExchangeError) -> Answer {
    let opened = try stored(request) { () throws(StoreError) in try store.open(upload, of: request.key) }
    guard let value = opened else { throw .refused(.absent(request.operation, request.key)) }
    return try answer(value, to: request)
  }
}
