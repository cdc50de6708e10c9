import KVCore
import KVLinux

/// A connection with asynchronous reads and writes, an idle timeout, and a buffer of received bytes. It hides whether
/// the socket is plain or uses TLS.
///
/// A stream belongs to one task at a time, which must run on an `IOExecutor`.
@frozen package struct Stream: ~Copyable, Sendable {
  let socket: Socket
  /// The TLS session, or nil if the connection is not encrypted.
  package internal(set) var session: TLSSession?
  /// How long a call waits without any byte being transferred.
  package var idleTimeout: Duration
  /// The deadline of a wait for optional input. When it passes, the wait ends as if input had arrived, instead of
  /// timing out.
  var optionalInputDeadline: Instant?
  /// The bytes that have been received but not yet consumed, oldest first.
  package internal(set) var unread: ArraySlice<UInt8> = []

  package init(_ socket: consuming Socket, idleTimeout: Duration) {
    self.socket = socket
    self.idleTimeout = idleTimeout
  }

  /// Creates a stream without a socket that contains only `bytes`. Sending on it fails.
  package init(of bytes: [UInt8]) {
    self.init(Socket(owning: .none), idleTimeout: .zero)
    unread = bytes[...]
  }

  /// The other side's address, or nil once the connection is gone.
  package var peer: SocketAddress? { socket.peer }

  /// Whether `address`, the other side's, belongs to this host: it is a loopback address or this side's address.
  package func isOwnHost(_ address: IPAddress?) -> Bool {
    guard let address else { return false }
    return address.isLoopback || address == socket.local?.address
  }

  /// Waits for input and appends up to `bytesMax` bytes to `unread`. Returns false at the end of the stream.
  ///
  /// The wait can be ended by `interrupter` or, if it is `interruptible`, by `IOExecutor.interruptWaits`.
  nonisolated(nonsending) package mutating func fill(
    bytesMax: Int, until deadline: Instant? = nil, interruptible: Bool = false, by interrupter: Interrupter? = nil
  ) async throws(StreamError) -> Bool {
    while true {
      switch try fetch(bytesMax: bytesMax) {
      case .moved: return true
      case .end: return false
      case .wouldBlock:
        try await wait(.readable, until: deadline, interruptible: interruptible, by: interrupter)
      }
    }
  }

  /// Appends up to `bytesMax` received bytes to `unread`, without waiting.
  package mutating func fetch(bytesMax: Int) throws(StreamError) -> TransferResult {
    var received: [UInt8] = []
    let result = try ThreadBuffer.withBytes { bytes throws(StreamError) in
      let result = try receive(into: &bytes, bytesMax: bytesMax)
      if case .moved(let count) = result { received = Array(copying: bytes.bytes.extracting(first: count)) }
      return result
    }
    unread = unread.isEmpty ? received[...] : unread + received
    return result
  }

  /// Removes and returns up to `byteCount` bytes from the front of `unread`.
  package mutating func takeUnread(_ byteCount: Int) -> ArraySlice<UInt8> {
    let taken = unread.prefix(byteCount)
    dropUnread(byteCount)
    return taken
  }

  /// Discards `byteCount` bytes from the front of `unread`.
  package mutating func dropUnread(_ byteCount: Int) {
    // An empty slice would retain its array, and many idle connections have no unread bytes.
    unread = byteCount >= unread.count ? [] : unread.dropFirst(byteCount)
  }

  /// Passes up to `bytesMax` bytes to `consume`, from `unread` or else from the socket, without waiting.
  ///
  /// `consume` is called at most once, with at least one byte, and must use all of them.
  @inline(__always)
  package mutating func consumeAvailable(
    bytesMax: Int, at offset: Int = 0, to consume: (RawSpan) -> Void
  ) throws(StreamError) -> TransferResult {
    if !unread.isEmpty {
      let bytes = takeUnread(min(bytesMax, unread.count))
      bytes.withBytes(consume)
      return .moved(bytes.count)
    }
    return try ThreadBuffer.withBytes(at: offset) { bytes throws(StreamError) in
      let result = try receive(into: &bytes, bytesMax: min(bytesMax, ThreadBuffer.pieceBytes))
      if case .moved(let count) = result { consume(bytes.bytes.extracting(first: count)) }
      return result
    }
  }

  /// Passes all of `unread` to `consume`, together with the socket's next bytes, up to `bytesMax` bytes in all. A
  /// consumer that writes to a file then makes one large write instead of a small and a large one.
  ///
  /// More than the unread bytes must be due, because they are lost if the socket reports an error.
  mutating func consumeUnreadWithMore(
    bytesMax: Int, at offset: Int, to consume: (RawSpan) -> Void
  ) throws(StreamError) -> TransferResult {
    let start = takeUnread(unread.count)
    return try ThreadBuffer.withBytes(at: offset) { bytes throws(StreamError) in
      var count = start.withBytes { bytes.copy($0) }
      var rest = bytes._mutatingExtracting(droppingFirst: count)
      let result = try receive(into: &rest, bytesMax: min(bytesMax, ThreadBuffer.pieceBytes) - count)
      if case .moved(let received) = result { count += received }
      consume(bytes.bytes.extracting(first: count))
      return .moved(count)
    }
  }

  private func receive(into bytes: inout MutableRawSpan, bytesMax: Int) throws(StreamError) -> TransferResult {
    if let session {
      do throws(TLSError) { return try session.receive(into: &bytes, bytesMax: bytesMax) } catch {
        throw StreamError(error)
      }
    }
    do throws(SystemError) {
      return try socket.receive(into: &bytes, bytesMax: bytesMax)
    } catch {
      throw .failed(error)
    }
  }

  /// Sends all the bytes, waiting as needed. Set `more` if further bytes follow immediately.
  nonisolated(nonsending) package func send(_ bytes: [UInt8], more: Bool = false) async throws(StreamError) {
    try await send(bytes[...], more: more)
  }

  /// Sends all the bytes, waiting as needed. Set `more` if further bytes follow immediately.
  nonisolated(nonsending) package func send(_ bytes: ArraySlice<UInt8>, more: Bool = false) async throws(StreamError) {
    var rest = bytes
    while !rest.isEmpty {
      if case .moved(let count) = try sendNow(rest, more: more) {
        rest = rest.dropFirst(count)
      } else {
        try await wait(.writable)
      }
    }
  }

  /// The session that must encrypt outgoing bytes, or nil if the socket accepts plaintext (no TLS, or kernel TLS).
  private var userSpaceTLSSession: TLSSession? { session.flatMap { $0.usesKernelTLS ? nil : $0 } }

  /// Sends as many bytes as the socket accepts, without waiting. Set `more` if further bytes follow immediately.
  package func sendNow(_ bytes: ArraySlice<UInt8>, more: Bool = false) throws(StreamError) -> TransferResult {
    if let userSpaceTLSSession {
      return try bytes.withBytes { bytes throws(StreamError) in try userSpaceTLSSession.sendNow(bytes, more: more) }
    }
    do throws(SystemError) {
      return try bytes.withBytes { bytes throws(SystemError) in try socket.send(bytes, more: more) }
    } catch {
      throw .failed(error)
    }
  }

  /// Sends `head` followed by `body`, as far as the socket accepts them, without waiting.
  package func sendNow(_ head: [UInt8], _ body: RawSpan) throws(StreamError) -> TransferResult {
    if let userSpaceTLSSession {
      let sent = head.isEmpty ? .moved(0) : try sendNow(head[...])
      guard sent == .moved(head.count) else { return sent }
      var offset = 0
      while offset < body.byteCount,
        case .moved(let count) = try userSpaceTLSSession.sendNow(body.extracting(droppingFirst: offset))
      {
        offset += count
      }
      return .moved(head.count + offset)
    }
    do throws(SystemError) {
      return try head.withBytes { head throws(SystemError) in try socket.send(head, body) }
    } catch {
      throw .failed(error)
    }
  }

  /// Sends as many bytes of a file as the socket accepts, and advances `offset` past them. The bytes are not copied
  /// unless OpenSSL has to encrypt them.
  package func sendNow(
    _ file: borrowing File, at offset: inout Int, bytesMax: Int
  ) throws(StreamError) -> TransferResult {
    if let userSpaceTLSSession { return try userSpaceTLSSession.sendNow(file, at: &offset, bytesMax: bytesMax) }
    do throws(SystemError) {
      return try socket.send(file: file, at: &offset, bytesMax: bytesMax)
    } catch {
      throw .failed(error)
    }
  }

  /// Returns whether the result of sending `byteCount` bytes of a file means that the socket's buffer is full. A short
  /// write through OpenSSL does not, because OpenSSL always sends in pieces.
  package func isSendBufferFull(after result: TransferResult, of byteCount: Int) -> Bool {
    switch result {
    case .moved(let count): userSpaceTLSSession == nil && count < byteCount
    case .wouldBlock: true
    case .end: false
    }
  }

  /// Whether the connection uses TLS.
  package var isEncrypted: Bool { session != nil }

  /// Returns whether the stream uses this TLS context, or no TLS if `context` is nil.
  package func isEncrypted(with context: TLSContext?) -> Bool { session?.context === context }

  /// Returns whether the other side presented a node certificate for one of `hosts`.
  package func hasPeerCertificateFor(_ hosts: [PeerAddress.Host]) -> Bool {
    session?.hasPeerCertificateFor(hosts) ?? false
  }

  /// The name in the other side's client certificate, if it presented one.
  package var clientName: String? { session?.clientName }

  /// The state with which the next connection to this host can resume the TLS session.
  package var resumption: TLSResumption? { session?.resumption }

  /// Whether input can be spliced into a pipe. With TLS it cannot, because the pipe would receive ciphertext.
  package var canSpliceInput: Bool { session == nil }

  /// Whether output can be spliced from a pipe.
  package var canSpliceOutput: Bool { userSpaceTLSSession == nil }

  /// Splices up to `bytesMax` received bytes into an empty pipe. Call it only while `unread` is empty.
  package func fill(_ pipe: inout Pipe, bytesMax: Int) throws(StreamError) -> TransferResult {
    do throws(SystemError) { return try pipe.fill(from: socket, bytesMax: bytesMax) } catch { throw .failed(error) }
  }

  /// Sends as much of the pipe's contents as the socket accepts.
  package func drain(_ pipe: inout Pipe) throws(StreamError) -> TransferResult {
    do throws(SystemError) { return try pipe.drain(to: socket, more: false) } catch { throw .failed(error) }
  }

  /// Whether something can be read: bytes, the end of the stream or an error.
  package var hasPendingInput: Bool { (try? peek()) ?? true }

  /// Like `hasPendingInput`, but throws the error of a plain connection. The kernel reports that error only once, and
  /// only an end of stream afterwards.
  package func peek() throws(StreamError) -> Bool {
    if !unread.isEmpty { return true }
    if let session { return session.hasPendingInput() }
    do throws(SystemError) { return try socket.peek() != .wouldBlock } catch { throw .failed(error) }
  }

  /// Closes the sending direction, so that the other side sees the end of the stream.
  package func shutdownSending() throws(StreamError) {
    do throws(SystemError) { try socket.shutdownSending() } catch { throw .failed(error) }
  }

  /// Sets whether closing this connection, for whatever reason, resets it. After a reset, the other side sees an error
  /// instead of a clean end of stream.
  package func setResetOnClose(_ resets: Bool) { socket.setResetOnClose(resets) }

  /// Corks the socket while a large value is being sent, so that only full packets go out. Uncorking flushes the held
  /// bytes.
  package func setCorked(_ fills: Bool) { socket.setCorked(fills) }

  /// Sets how long sent data may stay unacknowledged before the connection is dropped. Time with a closed receive
  /// window counts too.
  package func setAcknowledgementTimeout(_ timeout: Duration) { socket.setAcknowledgementTimeout(timeout) }

  private static let discardBytesMax = 1 << 20

  /// Closes the connection gracefully, so that the other side receives everything that was sent.
  ///
  /// Closing a socket with unread input resets it, and the other side may then lose the response. Input is therefore
  /// read and discarded until the other side closes too, within the limits that `Linger` derives from `announcedBytes`.
  package consuming func closeGracefully(announcedBytes: Int = 0, by interrupter: Interrupter? = nil) async {
    guard await sendCloseNotify(by: interrupter) else { return }
    // Further input is discarded without being decrypted.
    (session, optionalInputDeadline) = (nil, nil)
    guard (try? socket.shutdownSending()) != nil else { return }
    let linger = Linger(announcedBytes: announcedBytes)
    let deadline = Instant.after(linger.timeout)
    idleTimeout = Linger.idleTimeout
    var turn = TimeSlice()
    var takenBytes = 0
    while Instant.now < deadline, linger.bytesMax.map({ takenBytes < $0 }) ?? true {
      do {
        switch try socket.discard(bytesMax: Self.discardBytesMax) {
        case .end: return
        case .moved(let count):
          takenBytes += count
          await turn.moved(count)
        case .wouldBlock: try await wait(.readable, urgency: Linger.urgency(afterBytes: takenBytes), by: interrupter)
        }
      } catch {
        return
      }
    }
  }
}
