import KVCore
import KVLinux
import KVReplica
import KVStore
import KVWire

/// One reader of a cached value. It follows a running fill at its own pace, and continues at an owner if the cache
/// cannot supply the rest.
final class CacheReading: Sendable {
  /// The range of the value to send.
  let offsets: Range<Int>
  private let value: CachedValue
  private let file: Handoff<File>
  private let failover: Failover
  /// Whether this read saves a transfer to this host.
  private let isHit: Bool

  init(_ value: CachedValue, _ file: Handoff<File>, _ offsets: Range<Int>, _ rest: Failover, isHit: Bool) {
    (self.value, self.file, self.offsets, self.failover, self.isHit) = (value, file, offsets, rest, isHit)
  }

  func send(to stream: borrowing Stream, _ own: LocalValues, _ relay: Relay) async throws(ExchangeError) {
    let end = try await own.store.runOutgoingTransfer(file) { file async throws(ExchangeError) in
      try await sendAvailableBytes(file, to: stream, own)
    }
    if isHit { own.store.cache.countHit(savedBytes: end - offsets.lowerBound) }
    if end == offsets.upperBound { return }
    own.store.cache.requireVerification(value.key)
    guard let relayed = await failover.relayed(end..<offsets.upperBound, after: nil) else {
      throw .broken(reason: "the cache has \(end) of \(offsets.upperBound) bytes, and no owner sends the rest")
    }
    try await relay.relayBody(relayed, to: stream)
  }

  /// Sends bytes from the cache file as they become available and can be read, and returns the offset reached.
  private func sendAvailableBytes(
    _ file: borrowing File, to stream: borrowing Stream, _ own: LocalValues
  ) async throws(ExchangeError) -> Int {
    var offset = offsets.lowerBound
    while offset < offsets.upperBound {
      let progress = await value.wait(for: stream.idleTimeout) { [offset] in $0.readableBytes > offset }
      if progress.phase == .damaged { throw .broken(reason: "the value has arrived with a wrong checksum") }
      let end = min(progress.readableBytes, offsets.upperBound)
      guard end > offset else { break }
      var sending = ValueSending(offset..<end, of: file)
      do throws(ExchangeError) { try await own.send(file, &sending, to: stream) } catch {
        guard sending.hasDiskFault else { throw error }
      }
      offset = sending.offset
      if offset < end { break }
    }
    return offset
  }
}
