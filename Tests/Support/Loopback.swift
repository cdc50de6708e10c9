import Glibc
import KVCore
import KVLinux
import KVWire

/// Real TCP connections over 127.0.0.1. All of it runs on an `IOExecutor`.
package enum Loopback {
  package static let anyPort = SocketAddress(.v4(0x7F00_0001), port: 0)

  package static func listener(backlog: Int32 = 16) throws(SystemError) -> Socket {
    try Socket.listening(on: anyPort, backlog: backlog)
  }

  /// Where a listener of `listener` listens.
  package static func address(of listener: borrowing Socket) -> SocketAddress {
    let port = listener.localAddress.split(separator: ":").last.flatMap { UInt16($0) }
    guard let port else { preconditionFailure("a listener without a port") }
    return SocketAddress(.v4(0x7F00_0001), port: port)
  }

  /// An address at which nothing listens.
  package static let refusingAddress = SocketAddress(.v4(0x7F00_0001), port: ListeningPort.closed)

  /// How many bytes the kernel has been given for a socket, and still keeps (SIOCOUTQNSD of <linux/sockios.h>).
  package static func unsentByteCount(of descriptor: CInt) -> Int {
    var count: CInt = -1
    let result = ioctl(descriptor, 0x894B, &count)
    precondition(result == 0, "no socket")
    return Int(count)
  }

  /// Both ends of a connection.
  package static func pair() async throws -> (near: Handoff<Socket>, far: Handoff<Socket>) {
    let listener = try listener()
    let near = try Socket.connecting(to: address(of: listener))
    while true {
      try await listener.waitForConnection().check()
      guard let far = try listener.accept() else { continue }
      try await IOExecutor.current.wait(for: .writable(near.descriptor), until: nil).check()
      return (Handoff(near), Handoff(far))
    }
  }

  /// Both ends of a connection, each ready to be awaited.
  package static func streams(
    idleTimeout: Duration = .seconds(60)
  ) async throws -> (near: Handoff<Stream>, far: Handoff<Stream>) {
    let pair = try await pair()
    return (
      Handoff(Stream(pair.near.take(), idleTimeout: idleTimeout)),
      Handoff(Stream(pair.far.take(), idleTimeout: idleTimeout))
    )
  }

  /// Both ends of an encrypted connection.
  package static func encryptedStreams(
    _ client: TLSContext, _ server: TLSContext, to host: PeerAddress.Host, resuming earlier: TLSResumption? = nil
  ) async throws -> (near: Handoff<Stream>, far: Handoff<Stream>) {
    let pair = try await streams()
    async let far = accepted(pair.far, server)
    var near = pair.near.take()
    try await near.connectTLS(client, to: host, resuming: earlier, until: .after(.seconds(60)))
    return (Handoff(near), try await far)
  }

  /// The server's end of a connection, encrypted if the client begins with a TLS handshake.
  package static func accepted(_ stream: Handoff<Stream>, _ context: TLSContext) async throws -> Handoff<Stream> {
    var stream = stream.take()
    try await stream.acceptTLS(context, until: .after(.seconds(60)), by: nil)
    return Handoff(stream)
  }

  /// Bytes that repeat at no power of two, so that a piece that is lost, doubled or moved shows.
  package static func bytes(_ count: Int) -> [UInt8] {
    // A debug build takes seconds to compute megabytes, and holds a thread that other tests wait for.
    var bytes = (0..<min(count, 256 * 251)).map { UInt8(($0 &* 7 &+ $0 / 256) % 251) }
    while bytes.count < count { bytes += bytes.prefix(count - bytes.count) }
    return bytes
  }

  /// Sends until the connection takes nothing more, and says how many bytes it took.
  package static func stuff(_ socket: borrowing Socket) throws(SystemError) -> Int {
    let piece = [UInt8](repeating: 0x78, count: 65_536)
    var byteCount = 0
    while case .moved(let count) = try socket.send(piece.span.bytes) { byteCount += count }
    return byteCount
  }
}
