import KVCluster
import KVCore
import KVDialect
import KVHTTP
import KVLinux
import KVReplica
import KVStore
import KVWire

/// Brings a value that a client has sent here to a host that answers for its key by now, as this one is no member of the
/// layout any more, or not yet.
extension Relay {
  /// How much is sent at a time.
  private static let pieceBytes = 2 << 20

  /// Stores the value there. Another owner is asked if nothing can have been done by the one before.
  func handOver(
    _ received: borrowing StoredValue, of request: ValueRequest, to owners: [Peer], _ cluster: Cluster,
    telling body: borrowing RequestBody
  ) async throws(ExchangeError) -> Answer {
    var request = request
    let byteCount = received.head.byteCount
    (request.body, request.valueBytes, request.relayed) = (.length(byteCount), byteCount, nil)
    // What it was to be made of has been put together.
    request.options.isComposed = false
    for (index, owner) in owners.enumerated() {
      var isSent = false
      do throws(ExchangeError) {
        let response = try await store(received.file, request, at: owner, cluster, telling: body, &isSent)
        return Answer(response, receivedBytes: byteCount)
      } catch {
        guard case .refused(let failure) = error, [.unavailable, .misdirected].contains(failure.kind) else {
          throw error
        }
        // An owner by a newer layout has stored nothing. The request cannot begin anew, as the client's bytes have been read.
        let isUndone = failure.kind == .misdirected || !isSent
        if !isUndone || index == owners.count - 1 {
          throw .refused(
            Failure(
              .unavailable, failure.message, outcome: failure.outcome ?? (isUndone ? WriteOutcome.none : .unknown)))
        }
      }
    }
    throw .refused(Failure(.unavailable, "\(request.subject): no owner is known", outcome: WriteOutcome.none))
  }

  private func store(
    _ file: borrowing File, _ request: ValueRequest, at owner: Peer, _ cluster: Cluster,
    telling body: borrowing RequestBody, _ isSent: inout Bool
  ) async throws(ExchangeError) -> Response {
    let link = PeerLink(peers: peers, peer: owner, limits: cluster.limits, subject: request.subject)
    var connection = try await link.connect(isRepeatable: true)
    let head = PeerProtocol.head(request, to: owner, mark: cluster.topology.relayMark)
    var answer = try await link.ask(head, &connection)
    if answer.status == 100 {
      connection.bePatient()
      connection.answerTimeout = nil
      do throws(StreamError) { try await send(file, request, over: connection) } catch {
        throw link.failed(.stream(error))
      }
      isSent = true
      answer = try await link.receiveAnswer(&connection) { () async throws(ExchangeError) in
        try await body.tellProgress()
      }
    } else {
      connection.spoil()
    }
    let response = try await link.response(answer, to: request, isAllSent: isSent, &connection)
    link.release(connection)
    if case .failure(let failure) = response {
      if failure.isOurs { link.count(.refused) }
      throw .refused(failure)
    }
    return response
  }

  private func send(
    _ file: borrowing File, _ request: ValueRequest, over connection: borrowing PeerConnection
  ) async throws(StreamError) {
    // A value of no bytes has an end of its own, as between nodes any has whose length is not said.
    guard case .length(let byteCount) = PeerProtocol.bodyFraming(request) else {
      return try await connection.stream.send(Array("0\r\n\r\n".utf8))
    }
    var offset = 0
    var turn = TimeSlice()
    while offset < byteCount {
      let wanted = min(byteCount - offset, Self.pieceBytes)
      let result = try connection.stream.sendNow(file, at: &offset, bytesMax: wanted)
      if connection.stream.isFull(after: result, of: wanted) {
        try await connection.stream.wait(.writable, urgency: .bulk)
      }
      switch result {
      case .moved(let count): await turn.moved(count)
      case .wouldBlock: break
      case .end: throw .failed(.absent(call: "sendfile"))
      }
    }
  }
}
