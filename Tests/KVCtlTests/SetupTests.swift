import KVCore
import KVLinux
import TestSupport
import Testing

@testable import kvctl

@Suite struct BundleTests {
  private func bundle(_ random: inout SeededGenerator) -> Bundle {
    var bundle = Bundle(
      purpose: Bundle.Purpose.allCases.randomElement(using: &random) ?? .found, cluster: Bundle.newIdentifier(),
      host: "node2", disks: Bool.random(using: &random) ? ["/mnt/disk*", "/srv"] : [],
      settings: AgreedSettings(Configuration(nodeName: ""), digest: SHA256.digest),
      certificateValidityDays: .random(in: 1...3650, using: &random))
    if bundle.purpose == .takeOver { bundle.step = TakeOver.Step.allCases.randomElement(using: &random) }
    (bundle.mayReuseOldDisks, bundle.layoutClusterID) =
      Bool.random(using: &random) ? (true, Bundle.newIdentifier()) : (false, nil)
    for file in HostFile.shared where Bool.random(using: &random) {
      bundle.files[file] = (0..<Int.random(in: 0...40, using: &random)).map { _ in .random(in: 0...255, using: &random)
      }
    }
    return bundle
  }

  @Test(arguments: 0..<50)
  func readsBackWholeOrNotAtAll(round: Int) throws {
    var random = SeededGenerator(round: round, 0xb0d1e)
    let bundle = bundle(&random)
    var bytes = bundle.bytes
    #expect(try Bundle(parsing: bytes) == bundle)
    #expect((try? Bundle(parsing: Array(bytes.prefix(.random(in: 0..<bytes.count - 1, using: &random))))) == nil)
    bytes[.random(in: bytes.indices, using: &random)] = .random(in: 0...255, using: &random)
    #expect(((try? Bundle(parsing: bytes)) ?? bundle) == bundle)
  }

  @Test func refusesWhatWouldBeMoreThanOneSetting() {
    var bundle = Bundle(purpose: .found, cluster: Bundle.newIdentifier(), host: "node2", disks: ["/mnt\\"])
    #expect(throws: SettingError.self) { try Bundle(parsing: bundle.bytes) }
    (bundle.disks, bundle.host) = ([], "node2\nkvnode.conf=")
    #expect(throws: SettingError.self) { try Bundle(parsing: bundle.bytes) }
  }

  @Test func neverCarriesTheAdministratorsSecret() throws {
    let files: [HostFile: [UInt8]] = [.pendingAdminToken: [1], .certificate: [2], .rootToken: [3], .list: [4]]
    let bundle = Bundle(purpose: .found, cluster: Bundle.newIdentifier(), host: "node2", files: files)
    #expect(try Bundle(parsing: bundle.bytes).files == [.rootToken: [3], .list: [4]])
    #expect(try Bundle(parsing: bundle.withoutSecrets.bytes).files == [.rootToken: [], .list: [4]])
  }
}

@Suite struct ClusterListTests {
  private func peer(_ text: String) throws -> Peer { try ClusterList.peer(parsing: text) }

  @Test(arguments: ["a=192.0.2.1", "a=[2001:db8::1]", "a=a.example.org:7700 weight=0", "_=b weight=2 zone=x"])
  func writesAHostAsItWasGiven(text: String) throws { #expect(ClusterList.line(try peer(text)) == text) }

  @Test(arguments: ["", "=", "a=", "192.0.2.1", "#a=b", "[a]=b", "a=b\nc=d", "a=b\\", "a=-b", "a=b colour=red"])
  func refusesWhatIsNoHost(text: String) { #expect(throws: CommandError.self) { try peer(text) } }

  @Test func keepsWhatAPersonHasAdded() throws {
    let list = ClusterList([UInt8](lines: ["[ peers ]", "# Cellar", " a = 192.0.2.1", "b=192.0.2.2", "[S3]", "a=1"]))
    let changed = list.changing(removing: try peer("a=192.0.2.1"), adding: try peer("c=192.0.2.3"), copies: 2)
    let lines = ["# Revision 1", "[ peers ]", "# Cellar", "c=192.0.2.3", "# Removed: a=192.0.2.1", "b=192.0.2.2"]
    #expect(changed.bytes == [UInt8](lines: lines + ["[S3]", "a=1", "[Cluster]", "Replicas=2"]))
    #expect(changed.changing(copies: 2) == changed)
  }

  @Test(arguments: 0..<30)
  func followsAnyHistoryOfChanges(round: Int) throws {
    var random = SeededGenerator(round: round, 0x1157)
    var peers = [try peer("first=192.0.2.100")]
    var list = ClusterList(peers: peers, copies: 1)
    for step in 2...20 {
      let number = Int.random(in: 1...11, using: &random)
      let host = try peer("node\(number)=192.0.2.\(number)")
      let isListed = peers.contains(host)
      list = ClusterList((isListed ? list.changing(removing: host) : list.changing(adding: host)).bytes)
      peers = isListed ? peers.filter { $0 != host } : peers + [host]
      #expect(try list.peers() == peers)
      #expect(list.removedPeer(host.name) == (isListed ? host : nil))
      #expect(list.revision == step)
    }
  }

  @Test(arguments: [(1, 0, 1), (1, 2, 2), (1, 4, 3), (2, 0, 2), (2, 2, 3), (3, 0, 3), (5, 4, 3)])
  func makesThreeCopiesIfThereAreThreePlaces(hosts: Int, disks: Int, copies: Int) throws {
    let peers = try (1...hosts).map { try peer("node\($0)") } + [try peer("relay=relay weight=0")]
    #expect(SetupSettings.defaultCopies(peers, ownDiskCount: disks) == copies)
    #expect((SetupSettings.redundancyWarning(copies: copies, peers) == nil) == (hosts >= 3))
  }
}

@Suite struct CertificateNameTests {
  @Test(arguments: ["s3.example.org", "*.s3.example.org", "192.0.2.1", "2001:db8::1", "node1=kv"])
  func readsBack(text: String) throws { #expect(try CertificateName(parsing: text).description == text) }

  @Test(arguments: ["", "*", "*.org", "a.*.org", "a,IP:192.0.2.1", "a:1", "a.", "a b", "=a", "a=b=c"])
  func refuses(text: String) { #expect(throws: SettingError.self) { try CertificateName(parsing: text) } }

  @Test func addsEachNameOnce() throws {
    let names = try ["b", "a", "b"].map(CertificateName.init(parsing:))
    #expect(try CertificateName.file(Array("a".utf8), adding: names) == Array("a\nb\n".utf8))
  }
}

@Suite struct RootTokenTests {
  @Test(arguments: [
    ("192.0.2.2", "192.0.2.2:7776"), ("https://Node2", "192.0.2.2:7776"), ("localhost", "192.0.2.1:7776"),
    ("http://192.0.2.2", nil), ("192.0.2.2:7777", nil), ("node2.example.org", nil), ("node2,192.0.2.3", nil),
  ])
  func goesToListedHostsAlone(named: String, address: String?) throws {
    let text = Array("[Peers]\nnode1=192.0.2.1\nnode2=192.0.2.2\n".utf8)
    let configuration = try Configuration.parse(files: [("kvnode.conf", text)], hostName: "node1").configuration
    let listed = RootToken.configuredAddresses(try NodeAddress.list(parsing: named), in: configuration)
    #expect(listed?.map(\.address.description) == address.map { [$0] })
  }
}

@Suite struct RemoteComplaintTests {
  @Test func whatTheRemoteKvctlHasEscapedIsNotEscapedAgain() throws {
    let script = #"printf 'kvctl: /mnt/a\\x5cb is \033full\n' >&2"#
    let child = try ChildProcess(running: ["sh", "-c", script], within: .seconds(60))
    #expect(child.errorSummary.lowercased() == #"/mnt/a\x5cb is \x1bfull"#)
  }
}
