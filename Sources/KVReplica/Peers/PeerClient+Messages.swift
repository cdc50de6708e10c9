import KVCluster
import KVCore
import KVDialect
import KVHTTP
import KVLinux
import KVWire

/// Sending the messages that only nodes exchange.
extension PeerClient {
  /// Sends a message to a peer. Returns nil if there is no usable response; callers retry such messages.
  nonisolated(nonsending) package func ask(_ request: PeerRequest, of peer: Peer, _ cluster: Cluster) async
    -> PeerResponse?
  {
    var link = PeerLink(peers: self, peer: peer, limits: cluster.limits, subject: "MESSAGE", isBackground: true)
    link.reachesOutdatedHosts = request.heartbeat != nil
    let began = Instant.now
    let answer =
      link.isLocal && request.isForReplica
      ? await call(request, link, within: request.timeout(cluster.limits)) : await send(request, link, cluster)
    if let answer, let (measure, byteCount) = request.measure(of: answer) {
      slow.note(measure, of: peer, waited: Instant.now.since(began), byteCount: byteCount)
    }
    return answer
  }

  /// Sends a message to a member's disk. Returns nil if there is no usable response.
  nonisolated(nonsending) package func ask(_ request: PeerRequest, of member: Member, _ cluster: Cluster) async
    -> PeerResponse?
  {
    guard let peer = cluster.topology.peer(of: member) else { return nil }
    return await ask(request, of: peer, cluster)
  }

  /// Returns those of a node's uploads for which it may still run a round. A host that does not respond is assumed to
  /// have none in progress.
  func inProgress(_ uploads: [BlobID], at peer: Peer, _ cluster: Cluster) async -> [BlobID] {
    var found: [BlobID] = []
    for start in stride(from: 0, to: uploads.count, by: BlobID.listedMax) {
      let batch = Array(uploads[start...].prefix(BlobID.listedMax))
      guard case .uploads(let named)? = await ask(.uploads(batch), of: peer, cluster) else { break }
      found += named
    }
    return found
  }

  nonisolated(nonsending) private func call(_ request: PeerRequest, _ link: PeerLink, within timeout: Duration?) async
    -> PeerResponse?
  {
    guard let handler = calls.handler(link.peer.diskNumber) else { return nil }
    return (try? await link.call(within: timeout) { await handler.handle(request) }) ?? nil
  }

  nonisolated(nonsending) private func send(_ request: PeerRequest, _ link: PeerLink, _ cluster: Cluster) async
    -> PeerResponse?
  {
    let (body, peer) = (request.bytes, link.peer)
    let head = messageHead(body, to: peer, cluster)
    let answer: [UInt8]
    do throws(ExchangeError) {
      var connection = try await link.connectForMessage()
      connection.answerTimeout = request.timeout(cluster.limits)
      answer = try await link.text(head, body, bytesMax: PeerResponse.writtenBytesMax, over: connection)
      metrics.recordReachability(of: peer.name, true)
      watch.recordMembershipResponse(peer, refusal: nil)
      if request.heartbeat != nil { watch.noteHeartbeat(peer, failure: nil) }
    } catch {
      guard case .refused(let failure) = error else { return nil }
      if failure.peerCause == .accessDenied {
        watch.recordMembershipResponse(peer, refusal: failure.reason(about: link.subject))
      }
      if request.heartbeat != nil { await noteFailedHeartbeat(failure, link, cluster) }
      return nil
    }
    do throws(ByteReader.Malformed) { return try PeerResponse(answer) } catch {
      link.count(.malformed)
      return nil
    }
  }

  private func noteFailedHeartbeat(_ failure: Failure, _ link: PeerLink, _ cluster: Cluster) async {
    // The host may be too old to know the heartbeat. Only its status shows that it is not another kind of server.
    if failure.kind == .methodNotAllowed || failure.kind == .badRequest,
      let status = try? await status(of: link.peer, cluster, within: cluster.limits.connectTimeout, isBackground: true),
      status.node == link.peer.host, status.level < .previous
    {
      level.note(LevelAgreement.Report(HostLevels(supported: status.level), cluster: nil), of: link.peer.host)
      return watch.noteHeartbeat(link.peer, failure: nil)
    }
    level.noteSilence(of: link.peer.host)
    watch.noteHeartbeat(link.peer, failure: failure.reason(about: link.subject))
  }

  /// Delegates a write to another node. The write is sent only after the node has confirmed that it is listening,
  /// because a hung node might execute it much later, when it resumes.
  nonisolated(nonsending) package func delegate(
    _ order: WriteCommand, by version: UInt64, of peer: Peer, _ cluster: Cluster
  )
    async -> CommandReply
  {
    let link = PeerLink(
      peers: self, peer: peer, limits: cluster.limits, subject: "PUT \(order.key)", isBackground: true)
    // The owners may have to fetch a value that is not included in the message.
    let isFetched = order.content == nil && order.registerValue.kind == .value
    let timeout = isFetched ? nil : cluster.limits.connectTimeout * 2
    let began = Instant.now
    defer { slow.noteWait(Instant.now.since(began), for: peer) }
    let answer: PeerResponse?
    if link.isLocal {
      let answers = Mailbox<PeerResponse?>()
      guard let disk = calls.handler(peer.diskNumber),
        (try? link.startCall { answers.put(await disk.handle(.write(order))) }) != nil
      else { return .notAsked }
      answer = try? await link.next(of: answers, within: timeout)
    } else {
      let body = PeerRequest.write(order).bytes
      let head = messageHead(body, to: peer, cluster, asksFirst: true)
      guard var connection = await connectExpectingContinue(head, link, cluster) else { return .notAsked }
      connection.answerTimeout = timeout
      do throws(PeerError) {
        let bytes = try await connection.exchange(body, head, bytesMax: PeerResponse.writtenBytesMax)
        answer = try? PeerResponse(bytes)
      } catch {
        link.count(error.kind)
        return .silence
      }
      link.release(connection)
    }
    switch answer {
    case .written(let report)?: return .report(report)
    case .otherLayout(let other)?:
      return other > version ? .report(.moved(mayBeWritten: order.mayAlreadyBeApplied)) : .notAsked
    default: return .silence
    }
  }

  /// Sends the head, and returns a connection on which the peer waits for the body. Returns nil if the peer does not
  /// respond with 100.
  nonisolated(nonsending) private func connectExpectingContinue(
    _ head: HTTPRequestHead, _ link: PeerLink, _ cluster: Cluster
  ) async
    -> PeerConnection?
  {
    do throws(ExchangeError) {
      var connection = try await link.connectForMessage()
      connection.answerTimeout = min(Self.continueTimeout, cluster.limits.connectTimeout)
      guard try await link.ask(head, &connection).status == 100 else { return nil }
      return connection
    } catch {
      return nil
    }
  }

  /// The time within which a node must confirm that it is listening.
  fileprivate static let continueTimeout = Duration.seconds(1)
}

extension PeerRequest {
  /// The sender's state, if this message is a heartbeat.
  var heartbeat: HostHeartbeat? { if case .heartbeat(let heartbeat) = self { heartbeat } else { nil } }

  /// Returns the speed measure that this response's latency samples, and the number of bytes involved. Returns nil if
  /// the latency depends too much on other factors.
  fileprivate func measure(of answer: PeerResponse) -> (SpeedMeasure, byteCount: Int)? {
    let vote: KeyRequest?
    switch (self, answer) {
    case (.heartbeat, _), (.reads, _): return (.answer, 0)
    case (.register, .register(let vote, _)) where [.lacksBytes, .unable, .full].contains(vote): return nil
    case (.register(let request), .register): vote = request
    case (.registers(let requests), _): vote = requests.first
    default: return nil
    }
    switch vote?.request {
    case .prepare: return (.answer, 0)
    case .accept(_, let registerValue):
      return vote?.lacksContent == true ? (.largeAcceptance, registerValue.valueBytes) : (.acceptance, 0)
    default: return nil
    }
  }

  /// Whether a `LocalMember` handles this message.
  fileprivate var isForReplica: Bool { if case .delete = self { false } else { !isAboutSettings } }

  /// Returns the timeout for the response, or nil for the full `IdleTimeout=`.
  fileprivate func timeout(_ limits: Limits) -> Duration? {
    // The caller can fall back to a relayed GET for these values.
    if case .values = self { return min(PeerClient.continueTimeout, limits.connectTimeout) }
    return mayTakeLong ? nil : limits.connectTimeout
  }

  /// Whether the receiver may have to fetch a value, or scan many keys, before it responds.
  private var mayTakeLong: Bool {
    switch self {
    case .register(let request): request.request.registerValue != nil
    case .registers(let requests): requests.contains { $0.request.registerValue != nil }
    case .disks(let requests): requests.contains { $0.vote.unbatched.mayTakeLong }
    case .held, .digests, .sharedDigests, .states, .delete: true
    // The round has its own timeout.
    case .acceptLayout: true
    default: false
    }
  }
}

/// The result of delegating a write to another node.
package enum CommandReply: Sendable {
  case report(WriteReport)
  /// The write was never sent to the peer, or the peer rejected it unexecuted because its layout is behind.
  case notAsked
  case silence
}
