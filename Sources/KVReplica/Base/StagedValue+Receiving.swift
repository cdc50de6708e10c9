import KVCore
import KVLinux
import KVStore
import KVWire

extension StagedValue {
  /// Appends the bytes of the body that have arrived, and returns their number. Returns nil if none have arrived.
  package mutating func append(
    from body: inout BodyReader, _ stream: inout Stream, about request: ValueRequest
  ) throws(ExchangeError) -> Int? {
    var failure: StoreError?
    let count: Int?
    do throws(BodyError) {
      count = try body.consumeAvailable(from: &stream, at: byteCount) { bytes in
        do throws(StoreError) { try append(bytes) } catch { failure = error }
      }
    } catch {
      throw ExchangeError(error, receiving: request.subject)
    }
    if let failure { throw .refused(failure.failure(.put, request.key)) }
    return count
  }
}

extension BodyReader {
  /// Waits until more of a body has arrived.
  nonisolated(nonsending) package mutating func wait(
    in stream: inout Stream, about subject: @autoclosure () -> String, within timeout: Duration? = nil,
    by interrupter: Interrupter? = nil
  ) async throws(ExchangeError) {
    do throws(BodyError) { try await wait(in: &stream, until: timeout.map { .after($0) }, by: interrupter) } catch {
      throw ExchangeError(error, receiving: subject())
    }
  }
}
