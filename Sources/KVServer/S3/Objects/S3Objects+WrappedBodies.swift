import KVCore
import KVHTTP
import KVLinux
import KVReplica
import KVS3
import KVWire

/// A decoder for a request body that wraps a value's bytes in framing, such as a form or `aws-chunked`.
protocol S3WrappedBody: ~Copyable {
  /// The length of the value, if it is known in advance.
  var valueBytes: Int? { get }

  /// Decodes the next piece of the body, and appends the value's bytes to `value`. The first piece is empty.
  mutating func decode(_ bytes: [UInt8], _ value: inout [UInt8]) throws(S3Error)

  /// Throws unless the body is complete and valid.
  func check() throws(S3Error)
}

extension S3Objects {
  /// Stores the value that `wrapped` decodes from the body. Nothing is stored unless the whole body is valid.
  func store<Body: S3WrappedBody & ~Copyable>(
    _ request: ValueRequest, in wrapped: inout Body, _ body: inout RequestBody
  ) async throws(ExchangeError) -> Response {
    var request = request
    // Chunked framing signals the end explicitly, so that the value cannot be complete before it has been checked.
    (request.body, request.valueBytes) = (.chunked, wrapped.valueBytes)
    var hasBegun = false
    return try await values.put(request) { () async throws(ExchangeError) in
      var piece: [UInt8] = []
      if !hasBegun {
        hasBegun = true
        try await body.sendContinue()
      } else if body.reader.isComplete {
        try mappingFailures { () throws(S3Error) in try wrapped.check() }
        return nil
      } else {
        piece = try await body.receivePiece(about: request)
      }
      var value: [UInt8] = []
      do throws(S3Error) { try wrapped.decode(piece, &value) } catch { throw ExchangeError(error) }
      // Yield the thread: a body can have any number of bytes that do not belong to the value.
      if value.isEmpty, IOExecutor.isTimeSliceOver { await IOExecutor.pause() }
      return value[...]
    }
  }
}
