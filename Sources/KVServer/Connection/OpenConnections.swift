import KVCore
import KVLinux
import Synchronization

/// Records what each open connection is doing, so that a stopping node can decide which connections to wait for. Each
/// connection has its own lock, so requests do not contend for this table.
final class OpenConnections: Sendable {
  /// Another node's request to stage or read a copy of a value.
  struct CopyTransfer: Sendable {
    let key: Key
    /// The name of the requesting host or disk.
    let requester: String

    /// Returns nil for all other requests. A relayed PUT is not a copy, because its sender cannot repeat the bytes.
    init?(_ arrival: Client.Arrival) {
      guard case .request(.value(let request)) = arrival, let mark = request.relayMark,
        request.operation == .get || request.staging != nil
      else { return nil }
      (key, requester) = (request.key, mark.node)
    }
  }

  /// The state of one connection.
  struct Activity: Sendable {
    /// When the current request arrived, or nil between requests. The first request counts from the time of connecting.
    var busySince: Instant?
    /// Set if the current request transfers a copy for another node.
    var copy: CopyTransfer?
  }

  /// The handle through which a connection reports its activity.
  final class Entry: Sendable {
    fileprivate let activity = Mutex(Activity(busySince: .now))

    /// Records the arrival of a request. A client that poses as a node only risks the interruption of its own request.
    func beginRequest(_ arrival: Client.Arrival) {
      activity.withLock { $0 = Activity(busySince: $0.busySince ?? .now, copy: CopyTransfer(arrival)) }
    }

    func endRequest() { activity.withLock { $0 = Activity() } }
  }

  private let entries = Mutex<[ObjectIdentifier: Entry]>([:])

  /// The current activity of each connection.
  var activities: [Activity] { entries.withLock { Array($0.values) }.map { $0.activity.withLock { $0 } } }

  /// Registers a new connection. The caller must call `remove` when the connection ends.
  func add() -> Entry {
    let entry = Entry()
    entries.withLock { $0[ObjectIdentifier(entry)] = entry }
    return entry
  }

  func remove(_ entry: Entry) { entries.withLock { $0[ObjectIdentifier(entry)] = nil } }
}
