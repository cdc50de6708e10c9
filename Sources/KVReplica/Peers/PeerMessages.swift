import KVCluster
import KVCore
import KVDialect
import KVHTTP
import KVLinux
import KVWire

/// Messages: what only nodes ask each other.
extension PeerClient {
  /// Asks what only nodes ask each other. Nil if there is no answer that says anything: such questions are asked again.
  nonisolated(nonsending) package func ask(_ question: NodeQuestion, of peer: Peer, _ cluster: Cluster) async
    -> NodeAnswer?
  {
    switch await reply(to: question, of: peer, cluster) {
    case .answer(let answer): answer
    case .notUnderstood, .silence: nil
    }
  }

  /// The same of the host that has a member's disk.
  nonisolated(nonsending) package func ask(_ question: NodeQuestion, of member: Member, _ cluster: Cluster) async
    -> NodeAnswer?
  {
    guard let peer = cluster.topology.peer(of: member) else { return nil }
    return await ask(question, of: peer, cluster)
  }

  /// Those of a member's uploads that it may still have a round decide about. A host that does not answer has none, and one of a
  /// release that cannot tell has all.
  func inProgress(_ uploads: [VersionID], of member: Member, _ cluster: Cluster) async -> [VersionID] {
    guard let peer = cluster.topology.peer(of: member) else { return [] }
    var found: [VersionID] = []
    for start in stride(from: 0, to: uploads.count, by: VersionID.listedMax) {
      switch await reply(to: .uploads(Array(uploads[start...].prefix(VersionID.listedMax))), of: peer, cluster) {
      case .answer(.uploads(let named)): found += named
      case .notUnderstood: return uploads
      case .answer, .silence: return found
      }
    }
    return found
  }

  nonisolated(nonsending) func reply(to question: NodeQuestion, of peer: Peer, _ cluster: Cluster) async -> NodeReply {
    let link = PeerLink(peers: self, peer: peer, limits: cluster.limits, subject: "MESSAGE", isLook: true)
    let began = Instant.now
    let reply =
      link.isLocal && question.isForReplica
      ? await call(question, link, within: question.timeout(cluster.limits)) : await send(question, link, cluster)
    if case .answer(let answer) = reply, let (measure, byteCount) = question.measure(of: answer) {
      slow.note(measure, of: peer, waited: Instant.now.since(began), byteCount: byteCount)
    }
    return reply
  }

  nonisolated(nonsending) private func call(_ question: NodeQuestion, _ link: PeerLink, within timeout: Duration?) async
    -> NodeReply
  {
    guard let handler = calls.handler(link.peer.diskNumber),
      let answer = try? await link.call(within: timeout, { await handler.take(question) })
    else { return .silence }
    return .answer(answer)
  }

  nonisolated(nonsending) private func send(_ question: NodeQuestion, _ link: PeerLink, _ cluster: Cluster) async
    -> NodeReply
  {
    let (body, peer) = (question.bytes, link.peer)
    let head = messageHead(body, to: peer, cluster)
    let answer: [UInt8]
    do throws(ExchangeError) {
      var connection = try await link.connect(isRepeatable: true)
      connection.answerTimeout = question.timeout(cluster.limits)
      answer = try await link.text(head, body, bytesMax: NodeAnswer.writtenBytesMax, over: connection)
      metrics.recordAnswer(of: peer.name, true)
      watch.answered(peer, refusal: nil)
      if question.hello != nil { watch.greeted(peer, failure: nil) }
    } catch {
      guard case .refused(let failure) = error else { return .silence }
      if failure.peerCause == .accessDenied { watch.answered(peer, refusal: failure.reason(about: link.subject)) }
      if failure.showsLack(of: question.feature) { return .notUnderstood }
      if question.hello != nil { watch.greeted(peer, failure: failure.reason(about: link.subject)) }
      return .silence
    }
    do throws(ByteReader.Malformed) { return .answer(try NodeAnswer(answer)) } catch {
      link.count(.malformed)
      return .silence
    }
  }

  /// Has another node decide about a write. It is asked first whether it hears: what has been said to a node that hangs may
  /// be done when it goes on.
  nonisolated(nonsending) package func order(_ order: WriteOrder, by version: UInt64, of peer: Peer, _ cluster: Cluster)
    async -> OrderReply
  {
    let link = PeerLink(peers: self, peer: peer, limits: cluster.limits, subject: "PUT \(order.key)", isLook: true)
    // The owners may have to fetch what does not come along.
    let isFetched = order.content == nil && order.descriptor.kind == .value
    let timeout = isFetched ? nil : cluster.limits.connectTimeout * 2
    let began = Instant.now
    defer { slow.noteWait(Instant.now.since(began), for: peer) }
    let answer: NodeAnswer?
    if link.isLocal {
      let answers = Mailbox<NodeAnswer?>()
      guard let disk = calls.handler(peer.diskNumber),
        (try? link.startCall { answers.put(await disk.take(.write(order))) }) != nil
      else { return .notAsked }
      answer = try? await link.next(of: answers, within: timeout)
    } else {
      let body = NodeQuestion.write(order).bytes
      let head = messageHead(body, to: peer, cluster, asksFirst: true)
      guard var connection = await hearing(head, link, cluster) else { return .notAsked }
      connection.answerTimeout = timeout
      do throws(PeerError) {
        let bytes = try await connection.exchange(body, head, bytesMax: NodeAnswer.writtenBytesMax)
        answer = try? NodeAnswer(bytes)
      } catch {
        link.count(error.kind)
        return .silence
      }
      link.release(connection)
    }
    switch answer {
    case .written(let report)?: return .report(report)
    case .otherLayout(let other)?:
      return other > version ? .report(.moved(mayBeWritten: order.mayBeWritten)) : .notAsked
    default: return .silence
    }
  }

  /// A connection to a node that waits for what was announced; nil if none does.
  nonisolated(nonsending) private func hearing(_ head: HTTPRequestHead, _ link: PeerLink, _ cluster: Cluster) async
    -> PeerConnection?
  {
    do throws(ExchangeError) {
      var connection = try await link.connect(isRepeatable: true)
      connection.answerTimeout = min(Self.hearingTimeout, cluster.limits.connectTimeout)
      guard try await link.ask(head, &connection).status == 100 else { return nil }
      return connection
    } catch {
      return nil
    }
  }

  /// How long a node may take to say that it hears.
  fileprivate static let hearingTimeout = Duration.seconds(1)
}

extension NodeQuestion {
  /// What a host needs to understand it, if the caller can do without that.
  fileprivate var feature: ProtocolLevel.Feature {
    switch self {
    case .uploads: .stagingQuestions
    case .registers: .voteBatches
    case .disks: .hostBatches
    case .slow: .slownessNotes
    case .greeting: .disks
    case .settings, .tokenUses: .settings
    default: .layouts
    }
  }

  /// What the time until this answer says of the host, and for how many bytes; nil if it depends on too much else.
  fileprivate func measure(of answer: NodeAnswer) -> (SpeedMeasure, byteCount: Int)? {
    let vote: RegisterQuestion?
    switch (self, answer) {
    case (.hello, _), (.greeting, _), (.reads, _): return (.answer, 0)
    case (.register, .register(.lacksBytes, _)), (.register, .register(.unable, _)): return nil
    case (.register(let question), .register): vote = question
    case (.registers(let questions), _): vote = questions.first
    default: return nil
    }
    switch vote?.request {
    case .prepare: return (.answer, 0)
    case .accept(_, let descriptor):
      return vote?.lacksContent == true ? (.largeAcceptance, descriptor.valueBytes) : (.acceptance, 0)
    default: return nil
    }
  }

  /// Whether a `LocalMember` answers it.
  fileprivate var isForReplica: Bool { if case .delete = self { false } else { !isAboutSettings } }

  /// How long the answer may take; nil for all of `IdleTimeout=`.
  fileprivate func timeout(_ limits: Limits) -> Duration? {
    // A caller that wants them can ask in another way.
    if case .values = self { return min(PeerClient.hearingTimeout, limits.connectTimeout) }
    return mayTakeLong ? nil : limits.connectTimeout
  }

  /// Whether the node that is asked may have to fetch a value, or go through many, before it answers.
  private var mayTakeLong: Bool {
    switch self {
    case .register(let question): question.request.descriptor != nil
    case .registers(let questions): questions.contains { $0.request.descriptor != nil }
    case .disks(let questions): questions.contains { $0.vote.alone.mayTakeLong }
    case .held, .digests, .sharedDigests, .states, .delete: true
    // The round has a limit of its own.
    case .acceptLayout: true
    default: false
    }
  }
}

/// What came of a question that only nodes ask each other.
enum NodeReply: Sendable {
  case answer(NodeAnswer)
  /// The node is of a version that knows no such questions.
  case notUnderstood
  case silence
}

/// What came of a write that another node was to decide about.
package enum OrderReply: Sendable {
  case report(WriteReport)
  /// It cannot have heard of it.
  case notAsked
  case silence
}
