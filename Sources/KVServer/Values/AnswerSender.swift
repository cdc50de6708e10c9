import KVCore
import KVLinux
import KVReplica
import KVStore
import KVWire

/// Sends answers to clients. Only failures take another path, through `RequestLog`.
struct AnswerSender: Sendable {
  let local: LocalValues
  let relay: Relay

  /// Sends a complete answer: the response and the bytes of its value.
  nonisolated(nonsending) func send(
    _ answer: Answer, to client: inout Client
  ) async throws(ExchangeError) -> Traffic {
    try client.body.memory.grow(to: answer.heldBytes)
    guard case .bytes(let bytes) = answer.value else { return try await sendLarge(answer, to: &client) }
    try await client.answer(answer.response, value: bytes)
    return Traffic(receivedBytes: answer.receivedBytes, sentBytes: bytes.count)
  }

  private func sendLarge(_ answer: Answer, to client: inout Client) async throws(ExchangeError) -> Traffic {
    try await client.answer(answer.response)
    let sentBytes = try await send(answer.value, to: client.body.stream)
    client.endValue()
    return Traffic(receivedBytes: answer.receivedBytes, sentBytes: sentBytes)
  }

  /// Sends the bytes of a value, and returns how many.
  func send(_ value: ValueSource, to stream: borrowing Stream) async throws(ExchangeError) -> Int {
    switch value {
    case .bytes(let bytes):
      do throws(StreamError) { try await stream.send(bytes) } catch { throw .broken(reason: "\(error)") }
      return bytes.count
    case .file(let file, let offsets):
      try await local.store.runOutgoingTransfer(file) { value async throws(ExchangeError) in
        try await local.send(value, offsets, to: stream)
      }
      return offsets.count
    case .disk(let value):
      let rest = try await local.transfers.run { () async throws(ExchangeError) in try await value.send(to: stream) }
      if let rest { try await relay.relayBody(rest, to: stream) }
      return value.offsets.count
    case .growing(let blob, let offset):
      return try await local.store.runOutgoingTransfer(blob) { blob async throws(ExchangeError) in
        try await blob.send(from: offset, to: stream)
      }
    case .peer(let value):
      try await relay.relayBody(value, to: stream)
      return value.offsets.count
    case .cache(let reading):
      try await reading.send(to: stream, local, relay)
      return reading.offsets.count
    case .parts(let reading):
      try await reading.send(to: stream, by: self)
      return reading.offsets.count
    }
  }
}
