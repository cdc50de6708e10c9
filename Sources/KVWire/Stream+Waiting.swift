import KVCore
import KVLinux

/// Waiting until a stream is ready.
extension Stream {
  /// The condition that a wait on a stream waits for.
  package enum Readiness: Sendable {
    /// Bytes, the end of the stream or an error can be read.
    case readable
    /// Bytes can be sent.
    case writable
    /// The stream is readable or writable.
    case readableOrWritable

    /// The condition to wait for instead when TLS needs the opposite direction (`TLSSession.needsOppositeDirection`).
    fileprivate var opposite: Readiness {
      switch self {
      case .readable: .writable
      case .writable: .readable
      // A task that waits for both was last trying to send, so it is the write that needs input.
      case .readableOrWritable: .readable
      }
    }
  }

  /// Waits until the stream is ready, by default for up to the idle timeout.
  nonisolated(nonsending) package func wait(
    _ readiness: Readiness, until deadline: Instant? = nil, urgency: IOExecutor.Urgency = .prompt,
    interruptible: Bool = false, by interrupter: Interrupter? = nil
  ) async throws(StreamError) {
    if readiness != .writable, session?.mayHaveBufferedInput == true { return }
    // With kernel TLS, Linux 6.1 may fill the send buffer with encrypted records and wait for more data before sending
    // any.
    if readiness != .readable, session?.usesKernelTLS == true { socket.flushPartialSegment() }
    let silenceEnd = readiness == .readable ? optionalInputDeadline : nil
    let wakeup = await IOExecutor.current.wait(
      for: socket.interest(session?.needsOppositeDirection == true ? readiness.opposite : readiness),
      until: silenceEnd ?? deadline ?? .after(idleTimeout), urgency: urgency,
      interruptible: interruptible, by: interrupter)
    if silenceEnd == nil || wakeup != .timedOut { try wakeup.check() }
  }

  /// Waits until this stream or `other` is readable.
  nonisolated(nonsending) package func waitReadable(
    or other: borrowing Stream, until deadline: Instant? = nil, urgency: IOExecutor.Urgency = .prompt
  ) async throws(StreamError) {
    if session?.mayHaveBufferedInput == true || other.session?.mayHaveBufferedInput == true { return }
    let wakeup = await IOExecutor.current.wait(
      for: socket.interest(session?.needsOppositeDirection == true ? .writable : .readable),
      or: other.socket.interest(.readable),
      until: optionalInputDeadline ?? deadline ?? .after(idleTimeout),
      urgency: urgency)
    if optionalInputDeadline == nil || wakeup != .timedOut { try wakeup.check() }
  }
}

extension Socket {
  fileprivate func interest(_ readiness: Stream.Readiness) -> IOExecutor.Interest {
    switch readiness {
    case .readable: .readable(descriptor)
    case .writable: .writable(descriptor)
    case .readableOrWritable: .readableOrWritable(descriptor)
    }
  }
}
