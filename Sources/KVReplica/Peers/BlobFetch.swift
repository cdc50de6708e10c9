import KVCore
import KVDialect
import KVHTTP
import KVLinux
import KVStore
import KVWire

/// The one way in which the bytes of a blob come from another member into a staged file, be it whole there or still arriving.
package struct BlobFetch: ~Copyable {
  private let request: ValueRequest
  private let link: PeerLink
  private let answer: HTTPResponseHead
  private var connection: PeerConnection

  /// Asks the member, and waits for the head of its answer.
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

  /// What the member says of a whole blob.
  mutating func response() async throws(ExchangeError) -> Response {
    try await link.response(answer, to: request, isAllSent: true, &connection)
  }

  /// Appends what the member sends, and returns whether it has sent all. Fails only if this disk does, or `isWanted`.
  ///
  /// `isWanted` is asked before each piece, and `moved` gets its length. `wait` returns false to give the member up.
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
      // The next owner of a chain hears of the bytes before this task gives way.
      await moved(count)
      await turn.moved(count)
    }
    link.release(connection)
    return true
  }
}
