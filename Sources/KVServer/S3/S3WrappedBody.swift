import KVCore
import KVDialect
import KVHTTP
import KVLinux
import KVReplica
import KVS3
import KVWire

/// A body that has the bytes of a value among others.
protocol S3WrappedBody: ~Copyable {
  /// How many bytes the value has, where that is known before they come.
  var valueBytes: Int? { get }

  /// Adds what belongs to the value in the next piece. The first piece is empty.
  mutating func take(_ bytes: [UInt8], _ value: inout [UInt8]) throws(S3Error)

  /// Fails unless all of it has come, and is right.
  func check() throws(S3Error)
}

extension S3Gateway {
  /// Stores the value that is in a body: nothing unless all of the body was right.
  func store<Body: S3WrappedBody & ~Copyable>(
    _ request: ValueRequest, in wrapped: inout Body, _ body: inout RequestBody
  ) async throws(ExchangeError) -> Response {
    var request = request
    // The end is said by itself, so that nothing is whole before it has been checked.
    (request.body, request.valueBytes) = (.chunked, wrapped.valueBytes)
    return try await values.put(request) { sink throws(ExchangeError) in
      try await body.invite()
      try await lanes.move(wrapped.valueBytes) { () async throws(ExchangeError) in
        try await pass(&wrapped, from: &body, to: sink, request)
      }
    }
  }

  /// Passes on all that belongs to the value, and its end only if all was right.
  private func pass<Body: S3WrappedBody & ~Copyable>(
    _ wrapped: inout Body, from body: inout RequestBody, to sink: borrowing Stream, _ request: ValueRequest
  ) async throws(ExchangeError) {
    var turn = TimeSlice()
    var piece: [UInt8] = []
    while true {
      var value: [UInt8] = []
      do throws(S3Error) { try wrapped.take(piece, &value) } catch { throw ExchangeError(error) }
      if !value.isEmpty {
        try await sink.sendBody(ChunkHead.encoded(byteCount: value.count) + value + ChunkHead.chunkEnd)
      }
      if body.reader.isComplete { break }
      piece = try await body.receivePiece(about: request)
      await turn.moved(piece.count)
    }
    try refusing { () throws(S3Error) in try wrapped.check() }
    try await sink.sendBody(ChunkHead.lastChunk)
  }
}
