import KVCluster
import KVCore
import KVLinux
import KVReplica
import KVWire

extension Relay {
  /// Sends the request to an owner that is a disk of this host, and returns its answer.
  nonisolated(nonsending) func call(
    _ request: ValueRequest, _ link: PeerLink, _ attempts: RelayAttempts, _ cluster: Cluster, _ body: inout RequestBody,
    _ progress: inout RelayAttempts.Progress
  ) async throws(ExchangeError) -> Answer {
    // A write that waits for other hosts is not timed here, because the disk would be blamed for a slow host. The other
    // owners time the disk's votes, and `BlobTransfer` times its uploads.
    let waitsForOwners = !request.operation.isRead && attempts.others.contains { !peers.isLocal($0) }
    let meter = waitsForOwners ? nil : meter(for: request, at: link.peer)
    let rest = Failover(peers, cluster, request.key, attempts.others)
    let call = try DiskCall(request, try local.visit(link, cluster), link, meter, or: rest, cluster)
    defer { call.leave() }
    progress = request.operation == .delete ? .requestComplete : .headSent
    var (event, receivedBytes) = (try await call.next(within: attempts.answerTimeout), 0)
    progress = max(progress, .answered)
    while true {
      switch event {
      case .wantsBytes where progress < .bodyBegun:
        progress = .bodyBegun
        try await body.sendContinue()
        let byteCount = try await lanes.runTransfer(request.valueBytes) { () async throws(ExchangeError) in
          try await call.forward(&body, of: request, ValueSizeCheck(of: request, limits: cluster.limits))
        }
        if let byteCount { (progress, receivedBytes) = (.requestComplete, byteCount) }
      case .wantsBytes: break
      case .progress: if request.expectsProgress { try await body.sendProgressInExchange() }
      case .ended(.failure(let error)): throw local.recordFailure(error, link)
      case .ended(.success(let answer)):
        if case .disk = answer.value {} else { meter?.finish() }
        return forwardedAnswer(answer, to: request, from: link.peer, receivedBytes: receivedBytes)
      }
      event = try await call.next()
    }
  }

  private func forwardedAnswer(_ answer: Answer, to request: ValueRequest, from disk: Peer, receivedBytes: Int)
    -> Answer
  {
    var (response, traffic) = (answer.response, Traffic(receivedBytes: receivedBytes))
    if case .value(var head) = response {
      if request.operation == .get { traffic.sentBytes = head.offsets.count }
      if !request.isFromNode { head.blob = nil }
      response = .value(head)
    }
    peers.metrics.load.add(traffic, toDisk: disk.diskNumber)
    return Answer(response, answer.value, receivedBytes: receivedBytes)
  }
}
