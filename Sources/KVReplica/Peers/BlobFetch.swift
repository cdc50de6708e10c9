import KVCore
import KVDialect
import KVHTTP
import KVLinux
import KVStore
import KVWire

/// Downloads a blob from another member into a staged file. All such downloads use this type, whether the member has
/// the whole blob or is still receiving it.
package struct BlobFetch: ~Copyable {
  private let request: ValueRequest
  private let link: PeerLink
  private let answer: HTTPResponseHead
  private var connection: PeerConnection

  /// Sends the request to the member, and waits for the response head.
  package init(_ request: ValueRequest, over link: PeerLink, _ cluster: Cluster, within timeout: Duration? = nil)
    async throws(ExchangeError)
  {
    var connection = try await link.connect(isRepeatable: true)
    connection.answerTimeout = timeout
    let head = PeerProtocol.head(request, to: link.peer, mark: cluster.topology.relayMark)
    let answer = try await link.ask(head, &connection)
    (self.request, self.link, self.answer) = (request, link, answer)
    self.connection = connection
  }

  /// Returns the member's response to a request for a complete blob.
  mutating func response() async throws(ExchangeError) -> Response {
    try await link.response(answer, to: request, isAllSent: true, &connection)
  }

  /// Appends the bytes that the member sends, and returns whether all of them arrived. Throws only if this disk fails
  /// or `isWanted` throws.
  ///
  /// `isWanted` is called before each piece, and `moved` afterwards with its length. `wait` returns false to abandon
  /// the transfer.
  package consuming func run(
    into value: inout StagedValue, while isWanted: () throws(ExchangeError) -> Bool = { true },
    wait: (borrowing Stream) async -> Bool, moved: (Int) async -> Void
  ) async throws(ExchangeError) -> Bool {
    guard answer.status == 200, let framing = try? answer.bodyFraming(requestMethod: request.operation.method) else {
      return false
    }
    var (bytes, turn) = (BodyReader(framing), TimeSlice())
    while !bytes.isComplete {
      guard try isWanted() else { return false }
      let count: Int?
      do throws(ExchangeError) { count = try value.append(from: &bytes, &connection.stream, about: request) } catch {
        guard case .broken = error else { throw error }
        return false
      }
      guard let count else {
        if await !wait(connection.stream) { return false }
        continue
      }
      // Notify the next owner in a chain of the new bytes before this task yields.
      await moved(count)
      await turn.moved(count)
    }
    link.release(connection)
    return true
  }
}
