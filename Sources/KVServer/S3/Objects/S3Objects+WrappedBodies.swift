import KVCore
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

extension S3Objects {
  /// Stores the value that is in a body: nothing unless all of the body was right.
  func store<Body: S3WrappedBody & ~Copyable>(
    _ request: ValueRequest, in wrapped: inout Body, _ body: inout RequestBody
  ) async throws(ExchangeError) -> Response {
    var request = request
    // The end is said by itself, so that nothing is whole before it has been checked.
    (request.body, request.valueBytes) = (.chunked, wrapped.valueBytes)
    var hasBegun = false
    return try await values.put(request) { () async throws(ExchangeError) in
      var piece: [UInt8] = []
      if !hasBegun {
        hasBegun = true
        try await body.invite()
      } else if body.reader.isComplete {
        try mappingFailures { () throws(S3Error) in try wrapped.check() }
        return nil
      } else {
        piece = try await body.receivePiece(about: request)
      }
      var value: [UInt8] = []
      do throws(S3Error) { try wrapped.take(piece, &value) } catch { throw ExchangeError(error) }
      // A body can have any amount of bytes that are not the value's.
      if value.isEmpty, IOExecutor.turnIsOver { await IOExecutor.pause() }
      return value[...]
    }
  }
}
