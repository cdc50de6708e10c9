import KVCore
import KVLinux
import KVReplica
import KVWire
import Synchronization

/// A value that another node has begun to send.
final class RelayedValue: Sendable {
  /// The range of the value to send.
  let offsets: Range<Int>
  let connection: Handoff<PeerConnection>
  let failover: Failover
  let link: PeerLink
  /// Measures the source's speed. The wait for the response head is already included.
  let meter: WaitMeter?
  private let completionHandler = Mutex<(@Sendable () -> Void)?>(nil)

  init(
    _ connection: consuming PeerConnection, _ offsets: Range<Int>, _ rest: Failover, _ link: PeerLink,
    _ meter: WaitMeter?
  ) {
    (self.connection, self.offsets, self.failover, self.link, self.meter) = (
      Handoff(connection), offsets, rest, link, meter
    )
  }

  deinit { completionHandler.withLock { $0 }?() }

  /// Registers an action that runs when the value has been relayed or abandoned.
  func onCompletion(_ action: @escaping @Sendable () -> Void) { completionHandler.withLock { $0 = action } }
}

extension Relay {
  /// Relays a value to `sink`. If its source fails, stalls or is too slow, the rest comes from another owner that has
  /// the same blob.
  func relayBody(_ value: RelayedValue, to sink: borrowing Stream) async throws(ExchangeError) {
    var connection = value.connection.take()
    var (rest, offsets, link, meter) = (value.failover, value.offsets, value.link, value.meter)
    var mayLeave = true
    while true {
      var body = BodyReader(.length(offsets.count))
      var pump = Pump(pipes: pipes, framesChunks: false, watchesSinkResponse: false, sizeCheck: nil)
      if rest.hasAlternative { pump.stallMax = RelayAttempts.stallMax }
      pump.sourceMeter = meter
      if mayLeave, let meter { pump.isSourceTooSlow = { [rest, link] in rest.isTooSlow($0, meter, at: link.peer) } }
      var failure: ExchangeError?
      do throws(PumpError) {
        let end = try await lanes.runTransfer(offsets.count) { () async throws(PumpError) in
          try await pump.run(&body, from: &connection.stream, to: sink)
        }
        guard end == .sourceTooSlow else {
          meter?.finish()
          return link.release(connection)
        }
      } catch {
        guard case .source = error else { throw Self.failure(error, link) }
        failure = Self.failure(error, link)
      }
      // All bytes that were read from the source have been sent to the sink.
      offsets = offsets.upperBound - body.announcedBytes..<offsets.upperBound
      guard let next = await rest.next(offsets, after: link.peer, isCrawling: failure == nil) else {
        if let failure { throw failure }
        mayLeave = false
        continue
      }
      connection = next.connection.take()
      mayLeave = true
      (link, meter) = (next.link, peers.slow.meter(.download, of: next.link.peer))
    }
  }

  private static func failure(_ error: PumpError, _ link: PeerLink) -> ExchangeError {
    switch error {
    case .source(.stream(let error)):
      link.count(PeerError.stream(error).kind)
      return .broken(reason: "\(link.peer) failed amid the value: \(error)")
    case .source(.truncated):
      link.count(.broken)
      return .broken(reason: "\(link.peer) closed the connection amid the value")
    case .sink(let error): return .broken(reason: "the client does not take the value: \(error)")
    case .source(.malformed), .refused: preconditionFailure("a body of known length has no framing to be wrong")
    }
  }
}
