import KVCore
import KVDialect
import KVHTTP
import KVLinux
import KVReplica
import KVStore
import KVWire

/// An owner in a `Chain`. It fetches a blob from the owner before it, until the sender's body brings the rest or the blob ends. If that
/// owner drops out, it goes on at the one before that.
///
/// Nothing here is trusted: an owner accepts a blob only if it has the sender's checksum.
struct ChainFollower {
  private let request: ValueRequest
  private let id: VersionID
  private let blob: GrowingBlob
  private let peers: PeerClient
  private let cluster: Cluster
  /// The members to fetch from, the current one first.
  private var sources: ArraySlice<String> = []
  /// Where the body's own bytes begin; nil until the last order has come.
  private var end: Int?
  private var isDissolved = false
  private var line: [UInt8] = []

  init(_ request: ValueRequest, _ id: VersionID, _ blob: GrowingBlob, _ peers: PeerClient, _ cluster: Cluster) {
    (self.request, self.id, self.blob, self.peers, self.cluster) = (request, id, blob, peers, cluster)
  }

  /// Fills the value up to the next byte of the body.
  mutating func run(into value: inout StagedValue, _ body: inout RequestBody) async throws(ExchangeError) {
    while try !readOrders(&body), sources.isEmpty { try await wait(for: &body) }
    var isWhole = false
    while !isWhole, value.byteCount < end ?? .max {
      guard let name = sources.first else { throw lacking }
      isWhole = try await fetch(from: name, into: &value, &body)
      sources = sources.drop { $0 == name }
      try readOrders(&body)
    }
    while try !readOrders(&body) { try await wait(for: &body) }
    // The source may have sent bytes that the body has too.
    var excessBytes = value.byteCount - (end ?? 0)
    while excessBytes > 0, !body.reader.isComplete {
      excessBytes -= try await body.receivePiece(about: request, bytesMax: excessBytes).count
    }
    guard excessBytes == 0 else { throw lacking }
  }

  private var lacking: ExchangeError {
    .refused(Failure(.unavailable, "\(request.subject): no other owner sends its bytes", outcome: WriteOutcome.none))
  }

  private func wait(for body: inout RequestBody) async throws(ExchangeError) {
    try await body.reader.wait(in: &body.stream, about: request.subject)
  }

  /// Reads the orders that have arrived. Returns whether the last one has.
  @discardableResult
  private mutating func readOrders(_ body: inout RequestBody) throws(ExchangeError) -> Bool {
    while end == nil {
      let count: Int?
      do throws(BodyError) {
        count = try body.reader.pass(from: &body.stream, bytesMax: 1) { line.append(copying: $0) }
      } catch {
        throw ExchangeError(error, receiving: request.subject)
      }
      if count == nil { return false }
      let isWhole = line.last == HTTPByte.lineFeed
      guard isWhole || count == 0 || line.count > ChainOrder.lineBytesMax else { continue }
      switch isWhole ? ChainOrder(line: exchange(&line, with: []).dropLast()) : nil {
      case .follow(let names)?: sources = names[...]
      case .take(let offset)?: (end, sources, isDissolved) = (offset, sources.suffix(1), true)
      case .end(let byteCount)?: end = byteCount
      case nil: throw .refused(Failure(.badRequest, "\(request.subject): the order of its chain cannot be read"))
      }
    }
    return true
  }

  /// Appends what a member sends, for as long as that is wanted. Returns whether it has sent all.
  private mutating func fetch(from name: String, into value: inout StagedValue, _ body: inout RequestBody)
    async throws(ExchangeError) -> Bool
  {
    guard let peer = cluster.topology.peer(named: name) else { return false }
    let link = PeerLink(peers: peers, peer: peer, limits: cluster.limits, subject: request.subject, isLook: true)
    guard var connection = try? await link.connect(isRepeatable: true) else { return false }
    guard var bytes = await ask(link, &connection, from: value.byteCount) else { return false }
    var turn = TimeSlice()
    while !bytes.isComplete {
      try readOrders(&body)
      if isDissolved, sources.first != name || value.byteCount >= end ?? 0 { return false }
      let count: Int?
      do throws(ExchangeError) { count = try value.append(from: &bytes, &connection.stream, about: request) } catch {
        guard case .broken = error else { throw error }
        return false
      }
      guard let count else {
        if await !wait(for: connection.stream, or: body.stream) { return false }
        continue
      }
      await blob.grow(to: value.byteCount)
      await turn.moved(count)
    }
    link.release(connection)
    return true
  }

  /// How long a source may be silent although it has the bytes; nil for the last one.
  private var stallMax: Duration? { sources.count > 1 ? RelayAttempts.stallMax : nil }

  /// False if the source is to be given up.
  private func wait(for source: borrowing Stream, or orders: borrowing Stream) async -> Bool {
    let deadline = stallMax.map { Instant.after($0) }
    guard end == nil else { return (try? await source.wait(.readable, until: deadline, urgency: .bulk)) != nil }
    // The first owner may be waiting for the client. The sender notices if it hangs.
    return (try? await source.waitReadable(or: orders, until: sources.count > 2 ? deadline : nil, urgency: .bulk))
      != nil
  }

  /// The reader of the bytes from that offset on; nil if the member does not send them.
  private func ask(_ link: PeerLink, _ connection: inout PeerConnection, from offset: Int) async -> BodyReader? {
    let asked = ValueRequest(.follow(from: offset), blob: id, of: request.key)
    connection.answerTimeout = stallMax
    let head = PeerProtocol.head(asked, to: link.peer, mark: cluster.topology.relayMark)
    guard let answer = try? await link.ask(head, &connection), answer.status == 200 else { return nil }
    return (try? answer.bodyFraming(requestMethod: head.method)).map(BodyReader.init)
  }
}
