import KVCore
import KVDialect
import KVLinux
import KVReplica
import KVWire
import Logging

/// Accepts connections from a listening socket and serves each in its own task.
struct Listener: Sendable {
  /// How long accepting pauses when the process or the system has run out of descriptors. Meanwhile new connections
  /// wait in the kernel's queue, and finished ones release their descriptors.
  private static let pause = Duration.milliseconds(100)

  /// The number of connections that are accepted before yielding to other tasks.
  private static let acceptedPerTurnMax = 16

  let listening: ListeningSocket
  let current: CurrentCluster
  let admission: Admission
  let metrics: Metrics
  /// Returns the connection limits under the configuration in force.
  let limits: @Sendable (Cluster) -> Admission.Limits
  let lanes: Lanes
  let logger: Logger
  /// Serves a connection to its end.
  let serve: @Sendable (consuming Stream, consuming ConnectionPermit) async -> Void

  /// Accepts until the node stops, then waits for the connections that are being served.
  func run() async {
    await withDiscardingTaskGroup { connections in
      await acceptAll(into: &connections)
    }
  }

  /// Accepts connections until the node stops, and then closes the socket. The kernel then refuses new connections
  /// immediately, or queues them if another process, such as systemd, also holds the socket.
  private func acceptAll(into connections: inout DiscardingTaskGroup) async {
    let socket = listening.take()
    // Connections inherit this option. A classic client takes a clean close without data for a successful DEL or for an
    // empty value. So until a request has its response, anything that ends the connection, including the death of this
    // process, must reset it.
    socket.setResetOnClose(listening.role == .client)
    while await accept(from: socket, into: &connections) {}
  }

  /// Accepts pending connections, then waits for more. Returns false once the node stops.
  private func accept(
    from socket: borrowing Socket, into connections: inout DiscardingTaskGroup
  ) async -> Bool {
    do throws(SystemError) {
      // The batch is limited so that other tasks can run, and so that a stopping node stops accepting.
      for _ in 0..<Self.acceptedPerTurnMax {
        guard let connection = try socket.accept() else { break }
        admit(connection, into: &connections)
      }
    } catch {
      return await pause(for: error)
    }
    switch await socket.waitForConnection() {
    case .ready: return true
    case .failed(let error): return await pause(for: error)
    case .timedOut, .interrupted, .cancelled: return false
    }
  }

  private func pause(for error: SystemError) async -> Bool {
    logger.warning(
      "cannot accept a connection; accepting pauses", metadata: ["socket": "\(listening.name)", "reason": "\(error)"])
    return await IOExecutor.current.wait(until: .after(Self.pause), interruptible: true) == .timedOut
  }

  private func admit(_ socket: consuming Socket, into connections: inout DiscardingTaskGroup) {
    let cluster = current.value
    if listening.role == .client, let address = socket.peer?.address,
      !cluster.configuration.access.permitsConnection(from: address)
    {
      logger.info("connection refused: \(address) is not allowed (AllowedClients=)")
      metrics.countRefusedConnection(.notAllowed)
      return
    }
    guard let entered = admission.acquirePermit(limits(cluster)) else {
      metrics.countRefusedConnection(.tooMany)
      return Self.drop(socket, cluster.configuration.nodeName)
    }
    let place = Handoff(entered)
    let stream = Handoff(Stream(socket, idleTimeout: cluster.limits.idleTimeout))
    let lane = lanes.enter()
    connections.addTask(executorPreference: lane.executor) {
      defer { lane.leave() }
      await serve(stream.take(), place.take())
    }
  }

  private static func drop(_ socket: consuming Socket, _ nodeName: String) {
    socket.setResetOnClose(false)
    // If the line cannot be sent, the connection is closed without it.
    ClassicDialect.encode(.failure(.tooManyConnections(at: nodeName))).withBytes { line in
      _ = try? socket.send(line)
    }
  }
}

/// A listening socket, held until it is handed to the listener that will own it.
package final class ListeningSocket: Sendable {
  /// Who is expected to connect.
  package enum Role: Sendable {
    /// Clients and other nodes.
    case client
    /// Monitoring, and people on this host.
    case admin
  }

  /// Who is expected to connect.
  package let role: Role
  /// The address that the socket listens on, for display.
  package let name: String
  private let socket: Handoff<Socket>

  /// Wraps a socket that this process or the service manager has bound.
  package init(_ role: Role, name: String, socket: consuming Socket) {
    self.role = role
    self.name = name
    self.socket = Handoff(socket)
  }

  func take() -> Socket { socket.take() }
}
