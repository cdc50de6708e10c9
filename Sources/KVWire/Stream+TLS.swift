import KVCore
import KVLinux

/// The TLS handshake and shutdown of a stream.
extension Stream {
  /// The first byte of a TLS connection: the content type of a handshake record (RFC 8446 section 5.1). No plaintext
  /// request starts with it.
  private static let handshakeType: UInt8 = 0x16

  /// The send buffer size for closing a kernel TLS connection. A socket is writable while a third of its buffer is
  /// free, and that third must hold the kernel's pending records, which reached 91 KiB in measurements.
  private static let closingSendBufferBytes: CInt = 384 << 10

  /// The initial and the maximum interval at which `awaitDelivery` polls.
  private static let pollIntervals = (first: Duration.milliseconds(1), max: Duration.milliseconds(500))

  /// Waits for the first byte, and performs the TLS handshake if the client starts one.
  package mutating func acceptTLS(
    _ context: TLSContext, until deadline: Instant, by interrupter: Interrupter?
  ) async throws(StreamError) {
    var first: (TransferResult, UInt8)
    repeat {
      do throws(SystemError) { first = try socket.firstByte() } catch { throw .failed(error) }
      if first.0 == .wouldBlock {
        try await wait(.readable, until: deadline, by: interrupter)
      }
    } while first.0 == .wouldBlock
    guard case .moved = first.0, first.1 == Self.handshakeType else { return }
    let begun: TLSSession
    do throws(TLSError) { begun = try TLSSession(accepting: socket, context) } catch { throw .tls(error) }
    try await performHandshake(begun, until: deadline, by: interrupter)
    session = begun
  }

  /// Performs the TLS handshake on an outgoing connection to `host`, resuming the `earlier` session if possible.
  package mutating func connectTLS(
    _ context: TLSContext, to host: PeerAddress.Host, resuming earlier: TLSResumption? = nil, until deadline: Instant
  ) async throws(StreamError) {
    let begun: TLSSession
    do throws(TLSError) { begun = try TLSSession(connecting: socket, context, to: host, resuming: earlier) } catch {
      throw .tls(error)
    }
    try await performHandshake(begun, until: deadline, by: nil)
    session = begun
  }

  private borrowing func performHandshake(
    _ session: TLSSession, until deadline: Instant, by interrupter: Interrupter?
  ) async throws(StreamError) {
    while true {
      let state: TLSSession.Handshake
      do throws(TLSError) { state = try session.handshake() } catch { throw .tls(error) }
      switch state {
      case .done: return
      case .awaitsReadable: try await wait(.readable, until: deadline, by: interrupter)
      case .awaitsWritable: try await wait(.writable, until: deadline, by: interrupter)
      }
    }
  }

  /// Sends TLS's close_notify alert, so that the other side can distinguish a clean end from a truncation. Returns
  /// false if the connection must be reset, because the other side has not accepted all earlier output.
  borrowing func sendCloseNotify(by interrupter: Interrupter?) async -> Bool {
    guard let session else { return true }
    if session.usesKernelTLS { return await sendCloseNotifyAfterPendingRecords(session) }
    let deadline = Instant.after(Linger.idleTimeout)
    while !session.sendCloseNotify() {
      guard (try? await wait(.writable, until: deadline, by: interrupter)) != nil else { return true }
    }
    return true
  }

  /// Sends close_notify on a best-effort basis, without waiting. With kernel TLS it does wait, because pending records
  /// would otherwise be lost.
  package borrowing func trySendCloseNotify() async {
    guard let session else { return }
    if session.usesKernelTLS {
      _ = await sendCloseNotifyAfterPendingRecords(session)
    } else {
      _ = session.sendCloseNotify()
    }
  }

  /// Sends close_notify on a kernel TLS connection without losing pending output.
  ///
  /// The kernel accepts more bytes than the socket's buffer holds, and keeps the excess as pending records. It discards
  /// these when the socket is closed, and cannot send them after a shutdown. Sending the alert flushes them as far as
  /// the buffer has space. So this waits for space with the normal idle timeout, and cannot be interrupted even to
  /// admit another connection. Any records that are still pending are sent as the other side acknowledges earlier data.
  private borrowing func sendCloseNotifyAfterPendingRecords(_ session: TLSSession) async -> Bool {
    socket.growSendBuffer(toBytes: Self.closingSendBufferBytes)
    repeat {
      guard (try? await wait(.writable)) != nil else {
        socket.setResetOnClose(true)
        return false
      }
    } while !session.sendCloseNotify()
    await awaitDelivery()
    return true
  }

  /// Waits until the other side's TCP has acknowledged all sent bytes, for as long as it makes progress. The kernel has
  /// no event for this, so the socket is polled.
  private borrowing func awaitDelivery() async {
    let end = Instant.after(Linger.timeoutMax)
    var (left, deadline, pause) = (Int.max, end, Self.pollIntervals.first)
    while true {
      socket.flushPartialSegment()
      let count = socket.unacknowledgedByteCount
      if count != left { (left, deadline) = (count, min(end, .after(idleTimeout))) }
      guard count > 0, Instant.now < deadline,
        await IOExecutor.current.wait(until: .after(pause)) == .timedOut
      else { return }
      pause = min(pause * 2, Self.pollIntervals.max)
    }
  }
}

extension TLSSession {
  func sendNow(_ bytes: RawSpan, more: Bool = false) throws(StreamError) -> TransferResult {
    do throws(TLSError) { return try send(bytes, more: more) } catch { throw StreamError(error) }
  }

  func sendNow(
    _ file: borrowing File, at offset: inout Int, bytesMax: Int
  ) throws(StreamError) -> TransferResult {
    try ThreadBuffer.withBytes { bytes throws(StreamError) in
      let count: Int
      do throws(SystemError) {
        count = try file.read(into: &bytes, at: offset, bytesMax: min(bytesMax, sendableBytes))
      } catch {
        throw .failed(error)
      }
      guard count > 0 else { return .end }
      let result = try sendNow(bytes.bytes.extracting(first: count))
      if case .moved(let sent) = result { offset += sent }
      return result
    }
  }
}
