import KVCore
import KVLinux

/// Waiting until a stream is ready.
extension Stream {
  /// What a stream is waited for.
  package enum Readiness: Sendable {
    /// Bytes, the end of the stream or an error can be read.
    case readable
    /// Bytes can be sent.
    case writable
    /// Either.
    case readableOrWritable

    /// The other direction.
    fileprivate var crossed: Readiness {
      switch self {
      case .readable: .writable
      case .writable: .readable
      // A task that sends and listens at once has sent last.
      case .readableOrWritable: .readable
      }
    }
  }

  /// Waits until the stream is ready for that, by default within the idle limit.
  nonisolated(nonsending) package func wait(
    _ readiness: Readiness, until deadline: Instant? = nil, urgency: IOExecutor.Urgency = .prompt,
    interruptible: Bool = false, by interrupter: Interrupter? = nil
  ) async throws(StreamError) {
    if readiness != .writable, session?.mayHoldMore == true { return }
    // Linux 6.1 may have encrypted all that there is room for, and wait for more before it sends any of that.
    if readiness != .readable, session?.takesPlainBytes == true { socket.sendHeldBack() }
    let silenceEnd = readiness == .readable ? silenceEnd : nil
    let wakeup = await IOExecutor.current.wait(
      for: socket.interest(session?.isCrossed == true ? readiness.crossed : readiness),
      until: silenceEnd ?? deadline ?? .after(idleTimeout), urgency: urgency,
      interruptible: interruptible, by: interrupter)
    if silenceEnd == nil || wakeup != .timedOut { try wakeup.check() }
  }

  /// Waits until something can be read here or from the other stream.
  nonisolated(nonsending) package func waitReadable(
    or other: borrowing Stream, until deadline: Instant? = nil, urgency: IOExecutor.Urgency = .prompt
  ) async throws(StreamError) {
    if session?.mayHoldMore == true || other.session?.mayHoldMore == true { return }
    let wakeup = await IOExecutor.current.wait(
      for: socket.interest(session?.isCrossed == true ? .writable : .readable), or: other.socket.interest(.readable),
      until: silenceEnd ?? deadline ?? .after(idleTimeout),
      urgency: urgency)
    if silenceEnd == nil || wakeup != .timedOut { try wakeup.check() }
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
