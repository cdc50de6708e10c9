import CLinux
import Glibc

/// A non-blocking stream socket (tcp(7)). Each transfer method makes one system call; `Stream` adds the waiting.
package struct Socket: ~Copyable, Sendable {
  package let descriptor: FileDescriptor

  /// Takes ownership of a connected or listening socket.
  package init(owning descriptor: consuming FileDescriptor) {
    self.descriptor = descriptor
  }

  /// Returns a socket that listens on the address. On the IPv6 wildcard address it also accepts IPv4, as systemd's
  /// sockets do.
  package static func listening(on address: SocketAddress, backlog: Int32) throws(SystemError) -> Socket {
    let socket = try Socket(family: address.family)
    try socket.set(SOL_SOCKET, SO_REUSEADDR, 1)
    if address.family == AF_INET6 { try socket.set(CInt(IPPROTO_IPV6), IPV6_V6ONLY, address.isAnyIPv6 ? 0 : 1) }
    _ = try systemCall("bind") { address.withPointer { bind(socket.descriptor.number, $0, $1) } }
    _ = try systemCall("listen") { listen(socket.descriptor.number, backlog) }
    return socket
  }

  /// Starts connecting to the address. The socket becomes writable once the connection is established or has failed.
  package static func connecting(to address: SocketAddress) throws(SystemError) -> Socket {
    let socket = try Socket(family: address.family)
    try socket.set(CInt(IPPROTO_TCP), TCP_NODELAY, 1)
    do throws(SystemError) {
      _ = try systemCall("connect") { address.withPointer { connect(socket.descriptor.number, $0, $1) } }
    } catch  where error.code == EINPROGRESS {
    }
    return socket
  }

  /// Creates two connected sockets (socketpair(2)) and passes them to `use`.
  package static func pair<Result>(
    _ use: (consuming Socket, consuming Socket) -> Result
  ) throws(SystemError) -> Result {
    var ends: (CInt, CInt) = (-1, -1)
    _ = try systemCall("socketpair") {
      withUnsafeMutableBytes(of: &ends) { clinux_socket_pair($0.assumingMemoryBound(to: CInt.self).baseAddress) }
    }
    return use(Socket(owning: FileDescriptor(owning: ends.0)), Socket(owning: FileDescriptor(owning: ends.1)))
  }

  private init(family: CInt) throws(SystemError) {
    descriptor = FileDescriptor(
      owning: try systemCall("socket") { clinux_stream_socket(family) })
  }

  /// Whether kernel TLS (the module `tls`) is available. The kernel loads the module on demand only for root.
  package static var isKernelTLSAvailable: Bool {
    guard let socket = try? Socket(family: AF_INET) else { return false }
    // A missing module is reported first, so ENOTCONN from this unconnected socket means that the module is present.
    return setsockopt(socket.descriptor.number, CInt(IPPROTO_TCP), TCP_ULP, "tls", 3) < 0 && errno == ENOTCONN
  }

  /// Returns the error with which the connection attempt failed, or nil if it succeeded.
  package func connectionError() throws(SystemError) -> SystemError? {
    var code: CInt = 0
    var byteCount = socklen_t(MemoryLayout<CInt>.size)
    _ = try systemCall("getsockopt") { getsockopt(descriptor.number, SOL_SOCKET, SO_ERROR, &code, &byteCount) }
    return code == 0 ? nil : SystemError(call: "connect", code: code)
  }

  /// Accepts the next connection, or returns nil if none is pending.
  package func accept() throws(SystemError) -> Socket? {
    do throws(SystemError) {
      let number = try systemCall("accept4") { clinux_accept(descriptor.number) }
      let socket = Socket(owning: FileDescriptor(owning: number))
      try? socket.set(CInt(IPPROTO_TCP), TCP_NODELAY, 1)
      return socket
    } catch  where error.code == EAGAIN || error.code == ECONNABORTED {
      return nil
    }
  }

  /// Waits until a connection can be accepted, or the process stops.
  package func waitForConnection() async -> IOExecutor.Wakeup {
    await IOExecutor.current.wait(for: .readable(descriptor), until: nil, interruptible: true)
  }

  /// Moves up to `bytesMax` received bytes into the buffer (recv(2)).
  package func receive(into bytes: inout MutableRawSpan, bytesMax: Int) throws(SystemError) -> TransferResult {
    try bytes.withUnsafeMutableBytes { buffer throws(SystemError) in
      try transferCall("recv") { recv(descriptor.number, buffer.baseAddress, min(buffer.count, bytesMax), 0) }
    }
  }

  /// Discards up to `bytesMax` received bytes without copying them (MSG_TRUNC, tcp(7)).
  package func discard(bytesMax: Int) throws(SystemError) -> TransferResult {
    try transferCall("recv") { recv(descriptor.number, nil, bytesMax, CInt(MSG_TRUNC)) }
  }

  /// Checks whether the other side has sent data, or closed or reset the connection, without consuming any bytes.
  package func peek() throws(SystemError) -> TransferResult { try firstByte().0 }

  /// Peeks at the first received byte without consuming it. The byte is valid only if the result is `.moved`.
  package func firstByte() throws(SystemError) -> (TransferResult, UInt8) {
    var byte: UInt8 = 0
    let result = try transferCall("recv") { recv(descriptor.number, &byte, 1, CInt(MSG_PEEK)) }
    return (result, byte)
  }

  /// Passes bytes to the kernel for sending (send(2)). Set `more` if further bytes follow immediately, so that both can
  /// share a TCP segment.
  package func send(_ bytes: RawSpan, more: Bool = false) throws(SystemError) -> TransferResult {
    let flags = CInt(MSG_NOSIGNAL) | (more ? CInt(MSG_MORE) : 0)
    return try bytes.withUnsafeBytes { buffer throws(SystemError) in
      try transferCall("send") { Glibc.send(descriptor.number, buffer.baseAddress, buffer.count, flags) }
    }
  }

  /// Sends two buffers with one system call (sendmsg(2)).
  package func send(_ head: RawSpan, _ body: RawSpan) throws(SystemError) -> TransferResult {
    try head.withUnsafeBytes { head throws(SystemError) in
      try body.withUnsafeBytes { body throws(SystemError) in
        try transferCall("sendmsg") {
          clinux_send_two(descriptor.number, head.baseAddress, head.count, body.baseAddress, body.count)
        }
      }
    }
  }

  /// Sends bytes of a file directly from the page cache (sendfile(2)), and advances `offset` past them.
  package func send(
    file: borrowing File, at offset: inout Int, bytesMax: Int
  ) throws(SystemError) -> TransferResult {
    var position = off_t(offset)
    let result = try transferCall("sendfile") {
      sendfile(descriptor.number, file.descriptor.number, &position, bytesMax)
    }
    offset = Int(position)
    return result
  }

  /// Flushes the partial segment that the kernel is holding back, even while the socket is corked. Setting TCP_NODELAY
  /// has this effect although the option is already on (tcp(7)). The call fails only on a socket that is not TCP.
  package func flushPartialSegment() { try? set(CInt(IPPROTO_TCP), TCP_NODELAY, 1) }

  /// Enlarges the send buffer to `wanted` bytes if it is smaller (SO_SNDBUF, socket(7)).
  package func growSendBuffer(toBytes wanted: CInt) {
    // The kernel doubles the value to allow for its overhead. Shrinking the buffer would only slow sending down.
    if get(SOL_SOCKET, SO_SNDBUF) < wanted { try? set(SOL_SOCKET, SO_SNDBUF, wanted / 2) }
  }

  /// The number of sent bytes that the other side's TCP has not acknowledged yet (SIOCOUTQ, tcp(7)). It is 0 once the
  /// connection is gone.
  package var unacknowledgedByteCount: Int {
    var count: CInt = 0
    return peer != nil && ioctl(descriptor.number, UInt(TIOCOUTQ), &count) == 0 ? Int(count) : 0
  }

  /// Closes the sending direction, so that the other side sees the end of the stream.
  package func shutdownSending() throws(SystemError) {
    _ = try systemCall("shutdown") { shutdown(descriptor.number, CInt(SHUT_WR)) }
  }

  /// Sets whether closing this socket, for whatever reason, resets the connection. After a reset, the other side sees
  /// an error instead of a clean end of stream (SO_LINGER, socket(7)).
  package func setResetOnClose(_ resets: Bool) {
    var linger = linger(l_onoff: resets ? 1 : 0, l_linger: 0)
    // The call fails only if the descriptor is not a socket.
    setsockopt(descriptor.number, SOL_SOCKET, SO_LINGER, &linger, socklen_t(MemoryLayout<Glibc.linger>.size))
  }

  /// Corks or uncorks the socket (TCP_CORK, tcp(7)). A corked socket holds bytes for up to 200 ms until they fill a
  /// packet, which makes large values cheaper to send and receive but delays small responses. Uncorking flushes the
  /// held bytes.
  package func setCorked(_ fills: Bool) {
    // The call fails only if the descriptor is not a TCP socket.
    try? set(CInt(IPPROTO_TCP), TCP_CORK, fills ? 1 : 0)
  }

  /// Sets how long sent data may stay unacknowledged before the kernel drops the connection (TCP_USER_TIMEOUT, tcp(7)).
  ///
  /// The timer also runs while the receiver's window is closed, so a short timeout is unsuitable for a slow receiver.
  package func setAcknowledgementTimeout(_ timeout: Duration) {
    // The call fails only if the descriptor is not a TCP socket.
    try? set(CInt(IPPROTO_TCP), TCP_USER_TIMEOUT, CInt(clamping: Int(timeout.inSeconds * 1000)))
  }

  /// The other side's address, or nil once the connection is gone.
  package var peer: SocketAddress? { address(getpeername) }

  /// This side's address.
  package var local: SocketAddress? { address(getsockname) }

  private func address(
    _ name: (CInt, UnsafeMutablePointer<sockaddr>, UnsafeMutablePointer<socklen_t>) -> CInt
  ) -> SocketAddress? {
    var storage = sockaddr_storage()
    var byteCount = socklen_t(MemoryLayout<sockaddr_storage>.size)
    let result = withUnsafeMutablePointer(to: &storage) {
      $0.withMemoryRebound(to: sockaddr.self, capacity: 1) { name(descriptor.number, $0, &byteCount) }
    }
    return result == 0 ? SocketAddress(storage: storage, byteCount: byteCount) : nil
  }

  /// Returns the value of a socket option, or 0 if the socket does not support it.
  private func get(_ level: CInt, _ option: CInt) -> CInt {
    var value: CInt = 0
    var byteCount = socklen_t(MemoryLayout<CInt>.size)
    getsockopt(descriptor.number, level, option, &value, &byteCount)
    return value
  }

  private func set(_ level: CInt, _ option: CInt, _ value: CInt) throws(SystemError) {
    var value = value
    _ = try systemCall("setsockopt") {
      setsockopt(descriptor.number, level, option, &value, socklen_t(MemoryLayout<CInt>.size))
    }
  }
}

extension SocketAddress {
  fileprivate var isAnyIPv6: Bool {
    withUnsafeBytes(of: storage) { bytes in
      bytes.count >= 24 && bytes[8..<24].allSatisfy { $0 == 0 }
    }
  }
}
