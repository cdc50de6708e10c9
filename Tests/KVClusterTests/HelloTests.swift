import KVCore
import Testing

@testable import KVCluster

@Suite struct HelloTests {
  /// Earlier releases end a greeting with a list of host names, which must be there and may be filled.
  @Test func aGreetingEndsWithAListThatIsIgnored() throws {
    func written(_ names: [String]) -> [UInt8] {
      var writer = ByteWriter()
      writer.write(names) { $0.write($1) }
      return writer.bytes
    }
    let hello = Hello(
      name: "a", disk: DiskID(high: 0, low: 1), desired: DesiredMembers(hosts: [], copies: 1, rule: .ranges),
      addresses: [HostAddress(name: "b", address: "192.0.2.1:7776")])
    let (bytes, empty) = (PeerRequest.hello(hello).bytes, written([]))
    #expect(Array(bytes.suffix(4 + empty.count)) == Array("7776".utf8) + empty)
    #expect(try PeerRequest(Array(bytes.dropLast(empty.count)) + written(["c", "d"])) == .hello(hello))
  }
}
