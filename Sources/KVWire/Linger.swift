import KVLinux

/// The limits on how long, and how much, a closing connection's unwanted input is read and discarded. They grow with
/// the announced body size, because many clients read no response until they have sent the whole body.
struct Linger: Equatable {
  /// How long the client may be silent.
  static let idleTimeout = Duration.seconds(5)
  private static let timeoutMin = Duration.seconds(30)
  /// The maximum time that any connection may take to close.
  static let timeoutMax = Duration.seconds(600)
  /// The minimum rate at which a client must send its announced bytes, so that it cannot keep a closing connection open
  /// for long.
  private static let bytesPerSecond = 8 << 20
  /// The allowance beyond the announced size, for further requests that the client may already have pipelined.
  private static let excessBytesMax = 64 << 20
  /// Input up to this size, such as a TLS close_notify alert, is not treated as a bulk transfer.
  private static let nonBulkBytesMax = 4 << 10

  /// The time limit for discarding input.
  let timeout: Duration
  /// The maximum number of bytes to discard. Nil if no size was announced, in which case only the time limit applies.
  let bytesMax: Int?

  init(announcedBytes: Int) {
    let timeout = Duration.seconds(announcedBytes / Self.bytesPerSecond)
    self.timeout = min(max(timeout, Self.timeoutMin), Self.timeoutMax)
    let (bytesMax, isTooMuch) = announcedBytes.addingReportingOverflow(Self.excessBytesMax)
    self.bytesMax = announcedBytes == 0 ? nil : isTooMuch ? .max : bytesMax
  }

  /// Returns the priority of a closing connection, which usually only awaits the end of the stream. A busy node accepts
  /// connections faster than it runs bulk tasks, so at bulk priority, departed clients would fill `MaxConnections=`.
  static func urgency(afterBytes takenBytes: Int) -> IOExecutor.Urgency {
    takenBytes <= nonBulkBytesMax ? .prompt : .bulk
  }
}
