import KVCore
import Testing

@testable import kvnode

struct SocketsTests {
  private func mismatch(_ listen: String, _ opened: String) throws -> String? {
    Sockets.mismatch(listen: [try ListenAddress(parsing: listen)], opened: [try ListenAddress(parsing: opened)])
  }

  @Test(arguments: [("7700", "[::]:7700"), ("7776", "0.0.0.0:7776"), ("192.0.2.1:7776", "192.0.2.1:7776")])
  func isSilentIfSystemdListensThere(listen: String, opened: String) throws {
    #expect(try mismatch(listen, opened) == nil)
  }

  @Test(arguments: [
    ("7700", "[::]:7776", "7776"), ("7776", "[::]:7700", "7700"), ("127.0.0.1:7776", "[::]:7776", "7776"),
    ("7776", "192.0.2.1:7776", "192.0.2.1:7776"),
  ])
  func namesBothAddressesIfTheyDiffer(listen: String, opened: String, named: String) throws {
    let warning = try mismatch(listen, opened) ?? ""
    #expect(warning.hasPrefix("Listen=\(listen) is not used: systemd listens on \(named)."))
  }
}
