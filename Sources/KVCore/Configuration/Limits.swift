import KVHTTP

/// The `[Limits]` section: the size limits and timeouts of one node.
package struct Limits: Sendable, Equatable {
  /// Client and peer connections served at once, 1 to 1,000,000.
  package var connectionsMax = 1024
  /// The longest value in bytes that a PUT may store; `nil` for no limit.
  package var valueBytesMax: Int?
  /// How long a client may take to send the first line, or the head, of a request.
  package var headerTimeout = Duration.seconds(10)
  /// How long a connection may transfer no data.
  package var idleTimeout = Duration.seconds(60)
  /// How long connecting to a peer may take.
  package var connectTimeout = Duration.seconds(3)
  /// How long requests in flight may continue after the node is asked to stop.
  package var drainTimeout = Duration.seconds(90)

  package init() {}

  /// Parses `MaxConnections=`.
  static func parseConnections(_ text: String) throws(SettingError) -> Int {
    guard let count = Int(decimalDigits: text), (1...1_000_000).contains(count) else {
      throw SettingError(expected: "a number of connections from 1 to 1000000")
    }
    return count
  }

  /// Parses `MaxValueSize=`. 0 means no limit.
  static func parseValueBytes(_ text: String) throws(SettingError) -> Int? {
    let bytes = try ByteSize(parsing: text).bytes
    return bytes == 0 ? nil : bytes
  }

  /// Reads a rate in bytes a second; 0 stands for no limit.
  static func parseMoveRate(_ text: String) throws(SettingError) -> MoveRate {
    if text == "auto" { return .automatic }
    let bytes = try ByteSize(parsingRate: text).bytes
    guard bytes == 0 || bytes >= moveBytesPerSecondMin else {
      throw SettingError(expected: "a rate of at least \(moveBytesPerSecondMin) bytes a second, or 0 for no limit")
    }
    return bytes == 0 ? .unlimited : .limited(bytesPerSecond: bytes)
  }

  /// Below this rate, the sending node would mistake the pauses for a broken connection.
  private static let moveBytesPerSecondMin = 1 << 20

  /// Parses a timeout. Zero and more than a day are rejected, because neither is useful for a connection.
  static func parseTimeout(_ text: String) throws(SettingError) -> Duration {
    let duration = try TimeSpan(parsing: text).duration
    guard (Duration.milliseconds(1)...Duration.seconds(86_400)).contains(duration) else {
      throw SettingError(expected: "a time span from 1ms to 24h")
    }
    return duration
  }
}
