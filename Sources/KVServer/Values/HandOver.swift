import KVCluster
import KVCore
import KVReplica
import KVStore

/// A disk that has left the layout while a client sent it a value can start no round. It stores the value as a client would.
extension ReplicatedValues {
  /// `unstaged` has the bytes, unless they are in `staging/`. Only for a value that no round has written.
  func handOver(
    _ descriptor: ValueVersion, unstaged: SmallContent?, of received: ValueRequest,
    telling client: borrowing RequestBody
  ) async throws(ExchangeError) -> Answer {
    let request = received.streaming(descriptor.valueBytes)
    let response = try await client.keepInformed(if: received.relayed != nil) {
      () async throws(ExchangeError) -> Response in
      if let unstaged {
        var body = RequestBody(of: unstaged.bytes)
        return try await relayToOwners(request, &body)
      }
      let file = try await mappingStoreErrors(request) { () async throws(StoreError) in
        try await own.store.blobs.takeUpload(descriptor.upload, of: request.key)
      }
      guard let file else { throw .refused(.foundingLasts(request.subject)) }
      return try await own.withBody(of: file, about: request.subject) { body throws(ExchangeError) in
        try await relayToOwners(request, &body)
      }
    }
    return Answer(response, receivedBytes: descriptor.valueBytes)
  }

  private func relayToOwners(_ request: ValueRequest, _ body: inout RequestBody) async throws(ExchangeError) -> Response
  {
    var request = request
    request.relayed = nil
    let cluster = current.value
    guard case .peer(let owner, let others) = cluster.route(request) else {
      throw .refused(.foundingLasts(request.subject))
    }
    do throws(ExchangeError) {
      return try await relay.serve(request, at: owner, or: others, cluster, &body).response
    } catch {
      // The request cannot begin again by a newer layout, as the client's bytes have been read.
      guard case .refused(let failure) = error, failure.kind == .misdirected else { throw error }
      throw .refused(Failure(.unavailable, failure.message, outcome: WriteOutcome.none))
    }
  }
}
