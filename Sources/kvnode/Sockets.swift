import KVCore
import KVLinux
import KVServer
import Logging

/// Opens the listening sockets. It uses the service manager's sockets if any were passed, and otherwise binds `Listen=`
/// and `AdminListen=`.
enum Sockets {
  private static let backlog: Int32 = 4096

  static func open(_ configuration: Configuration, _ logger: Logger) throws(SocketsError) -> [ListeningSocket] {
    let passed = try passedSockets()
    if passed.isEmpty { return try bindAll(configuration, logger) }
    return try adopt(passed, listen: configuration.listen, logger)
  }

  /// Returns a warning if systemd has not opened one of the `Listen=` addresses, and nil otherwise. The default address
  /// counts too, because kvctl connects to it.
  static func mismatch(listen: [ListenAddress], opened: [ListenAddress]) -> String? {
    let served = Set(opened.map(normalized))
    guard let missing = listen.first(where: { !served.contains(normalized($0)) }), !opened.isEmpty else { return nil }
    let actual = opened.map { normalized($0).description }.joined(separator: " and ")
    return "Listen=\(missing) is not used: systemd listens on \(actual). kvctl follows Listen=, so make both the same "
      + "(systemctl edit kvnode.socket)"
  }

  /// Converts an IPv4 or IPv6 wildcard address to a bare port, so that they compare as equal.
  private static func normalized(_ address: ListenAddress) -> ListenAddress {
    if case .address(let host, let port) = address, host.isUnspecified { return .port(port) }
    return address
  }

  private static func passedSockets() throws(SocketsError) -> [ServiceManager.PassedSocket] {
    do throws(SystemError) { return try ServiceManager.passedSockets() } catch { throw .passing(error) }
  }

  /// Takes over the passed sockets. They are identified by name alone, because their order varies between hosts and
  /// restarts.
  private static func adopt(
    _ passed: [ServiceManager.PassedSocket], listen: [ListenAddress], _ logger: Logger
  ) throws(SocketsError) -> [ListeningSocket] {
    var sockets: [ListeningSocket] = []
    var opened: [ListenAddress] = []
    for entry in passed {
      let socket: Socket?
      do throws(SystemError) { socket = try entry.takeListening() } catch { throw .passing(error) }
      guard let role = role(named: entry.name), let socket else {
        logger.warning("a socket from the service manager is not used", metadata: ["name": "\(entry.name)"])
        continue
      }
      let local = socket.local?.description ?? "unknown"
      if role == .client, let address = try? ListenAddress(parsing: local) { opened.append(address) }
      sockets.append(ListeningSocket(role, name: "\(entry.name)=\(local)", socket: socket))
    }
    guard sockets.contains(where: { $0.role == .client }) else { throw .noClientSocket }
    if let warning = mismatch(listen: listen, opened: opened) { logger.warning("\(warning)") }
    return sockets
  }

  private static func role(named name: String) -> ListeningSocket.Role? {
    switch name {
    case "client": .client
    case "admin": .admin
    default: nil
    }
  }

  private static func bindAll(
    _ configuration: Configuration, _ logger: Logger
  ) throws(SocketsError) -> [ListeningSocket] {
    guard !configuration.listen.isEmpty else { throw .nothingToListenOn }
    var sockets: [ListeningSocket] = []
    for address in configuration.listen { sockets.append(try bind(.client, address, "Listen")) }
    do throws(SocketsError) {
      sockets.append(try bind(.admin, configuration.adminListen, "AdminListen"))
    } catch {
      // Several nodes on one host share the default address, and only one can bind it. Failing to bind an address that
      // the operator chose is an error.
      guard configuration.adminListen == Configuration.adminListenDefault else { throw error }
      logger.warning("the admin port is not served: \(error)")
    }
    return sockets
  }

  private static func bind(
    _ role: ListeningSocket.Role, _ address: ListenAddress, _ setting: String
  ) throws(SocketsError) -> ListeningSocket {
    do throws(SystemError) {
      return ListeningSocket(role, name: address.description, socket: try listeningSocket(on: address))
    } catch {
      throw .binding(address, setting: setting, error)
    }
  }

  /// Listens on the address. A bare port means both IPv4 and IPv6, or only IPv4 if the kernel lacks IPv6.
  private static func listeningSocket(on address: ListenAddress) throws(SystemError) -> Socket {
    do throws(SystemError) {
      return try Socket.listening(on: SocketAddress(address), backlog: backlog)
    } catch {
      guard case .port(let port) = address, error.isUnsupportedFamily else { throw error }
      return try Socket.listening(on: SocketAddress(.v4(0), port: port), backlog: backlog)
    }
  }
}

/// Why the node cannot listen. Each description is one line for the operator who starts the node.
enum SocketsError: Error, CustomStringConvertible {
  case binding(ListenAddress, setting: String, SystemError)
  case passing(SystemError)
  case noClientSocket
  case nothingToListenOn

  /// Whether only an administrator can fix the error. Other errors may be temporary: a port may become free, or an
  /// address may be assigned later.
  var needsAdministrator: Bool {
    switch self {
    case .binding(_, _, let error): error.needsAdministrator
    case .passing: false
    case .noClientSocket, .nothingToListenOn: true
    }
  }

  var description: String {
    switch self {
    case .binding(let address, let setting, let error): "cannot listen on \(address) (\(setting)=): \(error.reason)"
    case .passing(let error): "the sockets from the service manager: \(error)"
    case .noClientSocket: "the service manager passed sockets, but none named 'client' (FileDescriptorName=)"
    case .nothingToListenOn: "Listen= is empty and the service manager passed no socket"
    }
  }
}
