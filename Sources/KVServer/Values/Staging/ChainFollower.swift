import KVCore
import KVDialect
import KVHTTP
import KVLinux
import KVReplica
import KVStore
import KVWire

/// The receiving side of a streamed upload. The follower fetches a blob from the owners that the coordinator names,
/// until the blob ends or the coordinator's own body supplies the rest.
///
/// No source is trusted: an owner accepts a blob only if it has the sender's checksum.
struct ChainFollower {
  /// A follower reports its progress before each wait, and after this many bytes at the latest.
  private static var unreportedBytesMax: Int { Geometry.chainedBytesMin }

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
  /// The number of bytes that were last reported.
  private var reportedByteCount = 0
  private var line: [UInt8] = []

  init(_ request: ValueRequest, _ id: BlobID, _ blob: GrowingBlob, _ peers: PeerClient, _ cluster: Cluster) {
    (self.request, self.id, self.blob, self.peers, self.cluster) = (request, id, blob, peers, cluster)
  }

  /// Fills `value` from the sources, up to the offset at which the request body continues.
  mutating func run(into value: inout StagedValue, _ body: inout RequestBody) async throws(ExchangeError) {
    var isWhole = false
    try readCommands(&body)
    while !isWhole, value.byteCount < end ?? .max {
      if let name = sources.first {
        isWhole = try await fetch(from: name, into: &value, &body)
        sources = sources.drop { $0 == name }
        await report(value.byteCount, body)
      } else {
        // The bytes so far must be kept, because the coordinator may have released them already.
        guard end == nil else { throw noSourceError }
        try await wait(for: &body)
      }
      try readCommands(&body)
    }
    if isWhole { blob.end(isComplete: true) }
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
      case .report?: break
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
    // No command can be read during this wait, so a source that hangs must not prolong it.
    guard let fetch = try? await BlobFetch(asked, over: link, cluster, within: RelayAttempts.stallMax) else {
      return false
    }
    return try await fetch.run(into: &value) { () throws(ExchangeError) in
      try readCommands(&body)
      return sources.first == name && (!isDissolved || byteCount < end ?? 0)
    } wait: {
      await report(byteCount, body)
      return await wait(for: $0, or: body.stream, at: byteCount)
    } moved: {
      byteCount += $0
      blob.grow(to: byteCount)
      if byteCount - reportedByteCount >= Self.unreportedBytesMax { await report(byteCount, body) }
    }
  }

  /// Reports the progress to the coordinator. A failure shows when the next command is read.
  private mutating func report(_ byteCount: Int, _ body: borrowing RequestBody) async {
    guard byteCount > reportedByteCount, end == nil else { return }
    reportedByteCount = byteCount
    try? await body.sendInterim(ChainCommand.reportHead(byteCount: byteCount).encoded())
  }

  /// How long the current source may be silent although it has the bytes; nil (no limit) for the last source.
  private var stallMax: Duration? { sources.count > 1 ? RelayAttempts.stallMax : nil }

  /// Waits for bytes from the source or a command from the coordinator. Returns false to abandon the source.
  private func wait(for source: borrowing Stream, or commands: borrowing Stream, at byteCount: Int) async -> Bool {
    guard let end else {
      // The source may be waiting for the client. The coordinator notices if it hangs.
      return (try? await source.waitReadable(or: commands, urgency: .bulk)) != nil
    }
    // After the last byte, the end of the response only makes the connection reusable.
    let timeout = byteCount < end ? stallMax : RelayAttempts.stallMax
    return (try? await source.wait(.readable, until: timeout.map { .after($0) }, urgency: .bulk)) != nil
  }
}
