import KVCore
import KVDialect
import KVHTTP
import KVLinux
import KVReplica
import KVStore
import KVWire

/// The receiving side of a `Chain`. It fetches a blob from the preceding owner until the blob ends or the sender's body
/// supplies the rest. If that owner drops out, it continues at the owner before that.
///
/// No source is trusted: an owner accepts a blob only if it has the sender's checksum.
struct ChainFollower {
  private let request: ValueRequest
  private let id: BlobID
  private let blob: GrowingBlob
  private let peers: PeerClient
  private let cluster: Cluster
  /// The members to fetch from, the current one first.
  private var sources: ArraySlice<String> = []
  /// The blob offset at which the body's own bytes begin; nil until the last command has arrived.
  private var end: Int?
  private var isDissolved = false
  private var line: [UInt8] = []

  init(_ request: ValueRequest, _ id: BlobID, _ blob: GrowingBlob, _ peers: PeerClient, _ cluster: Cluster) {
    (self.request, self.id, self.blob, self.peers, self.cluster) = (request, id, blob, peers, cluster)
  }

  /// Fills `value` from the sources, up to the offset at which the request body continues.
  mutating func run(into value: inout StagedValue, _ body: inout RequestBody) async throws(ExchangeError) {
    while try !readCommands(&body), sources.isEmpty { try await wait(for: &body) }
    var isWhole = false
    while !isWhole, value.byteCount < end ?? .max {
      guard let name = sources.first else { throw noSourceError }
      isWhole = try await fetch(from: name, into: &value, &body)
      sources = sources.drop { $0 == name }
      try readCommands(&body)
    }
    while try !readCommands(&body) { try await wait(for: &body) }
    // The source may have sent bytes that the body has too.
    var excessBytes = value.byteCount - (end ?? 0)
    while excessBytes > 0, !body.reader.isComplete {
      excessBytes -= try await body.receivePiece(about: request, bytesMax: excessBytes).count
    }
    guard excessBytes == 0 else { throw noSourceError }
  }

  private var noSourceError: ExchangeError {
    .refused(Failure(.unavailable, "\(request.subject): no other owner sends its bytes", outcome: WriteOutcome.none))
  }

  private func wait(for body: inout RequestBody) async throws(ExchangeError) {
    try await body.reader.wait(in: &body.stream, about: request.subject)
  }

  /// Reads the chain commands that have arrived. Returns whether the last command has been read.
  @discardableResult
  private mutating func readCommands(_ body: inout RequestBody) throws(ExchangeError) -> Bool {
    while end == nil {
      let count: Int?
      do throws(BodyError) {
        count = try body.reader.consumeAvailable(from: &body.stream, bytesMax: 1) { line.append(copying: $0) }
      } catch {
        throw ExchangeError(error, receiving: request.subject)
      }
      if count == nil { return false }
      let isWhole = line.last == HTTPByte.lineFeed
      guard isWhole || count == 0 || line.count > ChainCommand.lineBytesMax else { continue }
      switch isWhole ? ChainCommand(line: exchange(&line, with: []).dropLast()) : nil {
      case .follow(let names)?: sources = names[...]
      case .receive(let offset)?: (end, sources, isDissolved) = (offset, sources.suffix(1), true)
      case .end(let byteCount)?: end = byteCount
      case nil: throw .refused(Failure(.badRequest, "\(request.subject): the order of its chain cannot be read"))
      }
    }
    return true
  }

  /// Appends the bytes that the member `name` sends, for as long as it is a wanted source. Returns whether it has sent
  /// the whole blob.
  private mutating func fetch(from name: String, into value: inout StagedValue, _ body: inout RequestBody)
    async throws(ExchangeError) -> Bool
  {
    guard let peer = cluster.topology.peer(named: name) else { return false }
    let link = PeerLink(peers: peers, peer: peer, limits: cluster.limits, subject: request.subject, isBackground: true)
    var byteCount = value.byteCount
    let asked = ValueRequest(.follow(from: byteCount), blob: id, of: request.key)
    guard let fetch = try? await BlobFetch(asked, over: link, cluster, within: stallMax) else { return false }
    return try await fetch.run(into: &value) { () throws(ExchangeError) in
      try readCommands(&body)
      return !isDissolved || sources.first == name && byteCount < end ?? 0
    } wait: {
      await wait(for: $0, or: body.stream)
    } moved: {
      byteCount += $0
      await blob.grow(to: byteCount)
    }
  }

  /// How long the current source may be silent although it has the bytes; nil (no limit) for the last source.
  private var stallMax: Duration? { sources.count > 1 ? RelayAttempts.stallMax : nil }

  /// Waits for bytes from the source or a command from the sender. Returns false if the source should be abandoned.
  private func wait(for source: borrowing Stream, or orders: borrowing Stream) async -> Bool {
    let deadline = stallMax.map { Instant.after($0) }
    guard end == nil else { return (try? await source.wait(.readable, until: deadline, urgency: .bulk)) != nil }
    // The first owner may be waiting for the client. The sender notices if it hangs.
    return (try? await source.waitReadable(or: orders, until: sources.count > 2 ? deadline : nil, urgency: .bulk))
      != nil
  }
}
