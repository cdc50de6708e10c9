import KVCore
import KVHTTP
import KVLinux
import KVWire

/// A failed attempt to connect to a host's port. In a dry run, each host reports its failed attempts, one per line.
struct PortProbe: Equatable, Sendable {
  private static let messageSeparator = ": cannot connect to "

  /// The reason why the connection failed.
  enum Reason: Equatable, Sendable, CustomStringConvertible {
    /// The firewall may allow the port, although no node listens on it yet.
    case refused
    case other(String)

    var description: String { if case .other(let text) = self { text } else { "connection refused" } }
  }

  let source: String
  let target: String
  let reason: Reason

  var line: String { "\(source)\(Self.messageSeparator)\(target): \(reason)" }

  init(source: String, target: String, reason: Reason) {
    (self.source, self.target, self.reason) = (source, target, reason)
  }

  init?(line: String) {
    let sides = line.split(separator: Self.messageSeparator, maxSplits: 1)
    let rest = sides.last?.split(separator: ": ", maxSplits: 1) ?? []
    guard sides.count == 2, rest.count == 2 else { return nil }
    self.init(
      source: String(sides[0]), target: String(rest[0]),
      reason: rest[1] == Reason.refused.description ? .refused : .other(String(rest[1])))
  }

  /// Connects to all listed hosts, including this one, and returns the attempts that failed.
  static func failures(_ configuration: Configuration) throws(CommandError) -> [PortProbe] {
    try Runtime.value {
      await configuration.peers.concurrentMap(on: IOExecutor.current) { peer -> PortProbe? in
        let timeout = configuration.limits.connectTimeout
        do {
          let addresses = try SocketAddress.resolve(host: "\(peer.address.host)", port: peer.address.port)
          _ = try await Stream.connect(to: addresses, within: timeout, idleTimeout: timeout)
          return nil
        } catch {
          let reason: Reason =
            switch error as? StreamError {
            case .timedOut?: .other("no answer within \(timeout)")
            case .failed(let failure)? where failure.isConnectionRefused: .refused
            default: .other("\(error)")
            }
          return PortProbe(source: configuration.nodeName, target: peer.name, reason: reason)
        }
      }.compactMap(\.self)
    }
  }
}
