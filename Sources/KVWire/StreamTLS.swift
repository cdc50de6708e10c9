import KVCore
import KVLinux

/// How a stream becomes an encrypted one, and ends as one.
extension Stream {
  /// How TLS begins: the type of a record with a handshake (RFC 8446 section 5.1). No request begins so.
  private static let handshakeType: UInt8 = 0x16

  /// A socket for so many bytes counts as writable while a third is free. The kernel has held back up to 91 KiB of records where
  /// that was measured.
  private static let endingBytes: CInt = 384 << 10

  /// How long it takes at first, and at most, until the stream looks again whether all has been delivered.
  private static let looks = (first: Duration.milliseconds(1), max: Duration.milliseconds(500))

  /// Waits for the first byte, and goes through the handshake if the other side begins one.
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
    try await goThrough(begun, until: deadline, by: interrupter)
    session = begun
  }

  /// Encrypts a connection that was made to that host, going on with an earlier one if it can.
  package mutating func connectTLS(
    _ context: TLSContext, to host: PeerAddress.Host, resuming earlier: TLSResumption? = nil, until deadline: Instant
  ) async throws(StreamError) {
    let begun: TLSSession
    do throws(TLSError) { begun = try TLSSession(connecting: socket, context, to: host, resuming: earlier) } catch {
      throw .tls(error)
    }
    try await goThrough(begun, until: deadline, by: nil)
    session = begun
  }

  private borrowing func goThrough(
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

  /// Says that nothing more will be sent, so that the other side can tell the end from a connection that was cut off. False
  /// where the connection is to be reset, as the other side has not taken all that was sent before.
  borrowing func announceEnd(by interrupter: Interrupter?) async -> Bool {
    guard let session else { return true }
    if session.takesPlainBytes { return await announceEndBehindRecords(session) }
    let deadline = Instant.after(Linger.idleTimeout)
    while !session.announceEnd() {
      guard (try? await wait(.writable, until: deadline, by: interrupter)) != nil else { return true }
    }
    return true
  }

  /// The same, as far as that takes no waiting and loses nothing.
  package borrowing func announceEndAtOnce() async {
    guard let session else { return }
    if session.takesPlainBytes { _ = await announceEndBehindRecords(session) } else { _ = session.announceEnd() }
  }

  /// The kernel takes bytes that the socket has no room for, and keeps them as records. It forgets these when the socket is
  /// closed, and cannot send them behind the end of the stream. They go out ahead of the next record, which is this one, as far
  /// as there is room; so that is waited for, as long as for any other bytes, and even if another wants this one's place. What is
  /// held back even then follows as the other side takes what is ahead of it.
  private borrowing func announceEndBehindRecords(_ session: TLSSession) async -> Bool {
    socket.widenSending(toBytes: Self.endingBytes)
    repeat {
      guard (try? await wait(.writable)) != nil else {
        socket.setResetOnClose(true)
        return false
      }
    } while !session.announceEnd()
    await awaitDelivery()
    return true
  }

  /// Waits until the other side's system has all that was sent, for as long as it goes on taking some. Nothing tells when that
  /// is so.
  private borrowing func awaitDelivery() async {
    let end = Instant.after(Linger.timeoutMax)
    var (left, deadline, pause) = (Int.max, end, Self.looks.first)
    while true {
      socket.sendHeldBack()
      let count = socket.unacknowledgedByteCount
      if count != left { (left, deadline) = (count, min(end, .after(idleTimeout))) }
      guard count > 0, Instant.now < deadline,
        await IOExecutor.current.wait(until: .after(pause)) == .timedOut
      else { return }
      pause = min(pause * 2, Self.looks.max)
    }
  }
}

extension TLSSession {
  func sendNow(_ bytes: RawSpan) throws(StreamError) -> TransferResult {
    do throws(TLSError) { return try send(bytes) } catch { throw StreamError(error) }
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
