import KVCore
import KVLinux
import TestSupport
import Testing

@testable import kvctl

@Suite struct RenewalTimeTests {
  @Test(arguments: [
    (825, 0, nil), (825, 412, nil), (825, 413, 825), (825, 1100, 825), (825, -1, 825), (3650, 1826, 3650),
    (40, 9, nil), (40, 11, 60), (1, 0, 60), (60, 0, nil),
  ])
  func isDueAfterHalfOfItsTime(validDays: Int, day: Int, renewedDays: Int?) {
    #expect(
      HostCertificate.validityDaysIfRenewalDue(validSeconds: (0, validDays * 86_400), now: day * 86_400) == renewedDays)
  }
}

@Suite struct OfferTests {
  private static let keys: [HostFile: [UInt8]] = [.identifier: [1], .authorityKey: [2], .rootToken: [3]]

  private func chain(_ names: String...) throws -> CertificateChain {
    let pair = try CertificateAuthority(name: "test", days: 1).issue(
      name: "site", hosts: names.map { .name($0) }, days: 1)
    return try CertificateChain(pair.certificate + pair.key, named: "site")
  }

  private func names(in sites: SiteCertificateList) -> Set<[String]> { Set(sites.certificates.map(\.domainNames)) }

  @Test func opensOnlyWithTheSameKeysAndUnchanged() {
    let offer = SharedFilesOffer(of: Self.keys.merging([.list: Array("list".utf8)]) { $1 })
    var sealed = offer.sealed(as: Bundle(purpose: .found, cluster: Bundle.newIdentifier(), host: "node1"), Self.keys)
    #expect(SharedFilesOffer(sealed: sealed, Self.keys)?.files == [.list: Array("list".utf8)])
    #expect(SharedFilesOffer(sealed: sealed, [.identifier: [1], .authorityKey: [4]]) == nil)
    #expect(SharedFilesOffer(sealed: Array(sealed.prefix(20)), Self.keys) == nil)
    sealed[sealed.count / 2] ^= 1
    #expect(SharedFilesOffer(sealed: sealed, Self.keys) == nil)
  }

  @Test func takesOnlyALaterRevision() {
    let list = { (revision: Int, text: String) in
      SharedFilesOffer(of: [.list: [UInt8](lines: [text]).with(revision: revision)])
    }
    var offer = list(9, "own")
    for other in [list(8, "earlier"), list(9, "other")] { offer.merge(other) }
    #expect(offer == list(9, "own"))
    offer.merge(list(10, "later"))
    #expect(offer == list(10, "later"))
  }

  /// Clocks differ, and hosts hear of changes in any order.
  @Test(arguments: 0..<10)
  func hostsComeToTheSameSites(round: Int) throws {
    var random = SeededGenerator(round: round, 0x517e)
    var hosts = [SiteCertificateList](repeating: SiteCertificateList(nil), count: 3)
    for _ in 0..<12 {
      let (host, name) = (Int.random(in: 0..<3, using: &random), "s\(Int.random(in: 0..<3, using: &random)).example")
      let (now, isAdded) = (Int.random(in: 1..<5, using: &random), Bool.random(using: &random))
      let before = hosts[host]
      if isAdded {
        try hosts[host].add(try chain(name), atSeconds: now)
      } else {
        try? hosts[host].remove([name], atSeconds: now)
      }
      #expect(names(in: before.merging(SiteCertificateList(hosts[host].bytes))).contains([name]) == isAdded)
      hosts[host] = hosts[host].merging(hosts[Int.random(in: 0..<3, using: &random)])
    }
    #expect(
      hosts.reduce(SiteCertificateList(nil)) { $0.merging($1) }
        == hosts.reversed().reduce(SiteCertificateList(nil)) { $0.merging($1) })
  }

  @Test func aCertificateReplacesThoseWithoutOtherNames() throws {
    var sites = SiteCertificateList(nil)
    for each in [
      try chain("a.example"), try chain("b.example", "c.example"), try chain("d.example", "a.example", "b.example"),
    ] {
      try sites.add(each, atSeconds: 1)
    }
    #expect(names(in: sites) == [["b.example", "c.example"], ["d.example", "a.example", "b.example"]])
    #expect(throws: CommandError.self) { try sites.add(try chain(), atSeconds: 1) }
  }

  @Test func certificatesThatShareTheirFirstNameAreKeptApart() throws {
    // As 0.10.0 has written it.
    let cluster = try chain("example.org", "s3.example.org")
    var sites = SiteCertificateList(Array("# Site example.org 1\n".utf8) + (try cluster.text))
    for other in [try chain("example.org", "www.example.org"), try chain("example.org")] {
      #expect(!sites.isRenewed(by: other))
      try sites.add(other, atSeconds: 2)
    }
    #expect(sites.isRenewed(by: try chain("s3.example.org", "example.org")))
    try sites.remove(["example.org"], atSeconds: 3)
    #expect(throws: CommandError.self) { try sites.remove(["example.org"], atSeconds: 3) }
    try sites.remove(["www.example.org"], atSeconds: 3)
    #expect(names(in: sites) == [cluster.domainNames])
  }

  @Test func theNodeServesTheFileThatKvctlWrites() {
    #expect(HostFile.offer.rawValue == ConfigurationFiles.sealedOfferFileName)
  }
}

@Suite struct HostReadinessTests {
  @Test(arguments: [
    ("/home/a/disk", true), ("/tmp", true), ("/var/tmp/a", true), ("/homes/a", false), ("/mnt/home", false),
  ])
  func knowsWhatTheSandboxHides(path: String, isHidden: Bool) {
    #expect((DiskChecks.sandboxProblem(of: path) != nil) == isHidden)
  }

  @Test func aProbeReadsBackFromItsLine() {
    let probe = PortProbe(source: "node1", target: "node2", reason: .refused)
    #expect(PortProbe(line: probe.line) == probe)
    #expect(PortProbe(line: "node1: has its files already") == nil)
  }
}
