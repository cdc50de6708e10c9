import Glibc
import KVCore

/// The network addresses and name of this machine.
extension Process {
  /// The IP addresses of this machine's interfaces (getifaddrs(3)).
  package static var addresses: [IPAddress] {
    var first: UnsafeMutablePointer<ifaddrs>?
    guard getifaddrs(&first) == 0, let first else { return [] }
    defer { freeifaddrs(first) }
    return sequence(first: first) { $0.pointee.ifa_next }.compactMap { entry in
      guard let address = entry.pointee.ifa_addr else { return nil }
      return switch CInt(address.pointee.sa_family) {
      case AF_INET: SocketAddress(copying: address, byteCount: MemoryLayout<sockaddr_in>.size).address
      case AF_INET6: SocketAddress(copying: address, byteCount: MemoryLayout<sockaddr_in6>.size).address
      default: nil
      }
    }
  }

  /// The fully qualified host name, as `hostname --fqdn` prints it, or nil if it cannot be resolved. May block on DNS.
  package static var fullHostName: String? {
    var (hints, first) = (addrinfo(), UnsafeMutablePointer<addrinfo>?.none)
    hints.ai_flags = AI_CANONNAME
    guard getaddrinfo(hostName, nil, &hints, &first) == 0, let first else { return nil }
    defer { freeaddrinfo(first) }
    return first.pointee.ai_canonname.map { String(cString: $0) }
  }
}
