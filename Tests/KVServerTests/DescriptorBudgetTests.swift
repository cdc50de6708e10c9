import KVCore
import KVLinux
import Testing

@testable import KVServer

@Suite struct DescriptorBudgetTests {
  private func makeConfiguration(connectionsMax: Int, hosts: Int = 3, copies: Int = 3) -> Configuration {
    var configuration = Configuration(nodeName: "node1")
    configuration.peers = TestNodes.peers((0..<hosts).map { UInt16(7000 + $0) })
    (configuration.limits.connectionsMax, configuration.cluster.copies) = (connectionsMax, copies)
    return configuration
  }

  @Test(
    arguments: [
      (1_000_000, 1024, 1024, 9216), (20_000, 1024, 1024, 4392), (20_000, 20_000, 2576, 1288), (1400, 1024, 120, 61),
      (64, 1024, 1, 1), (1_000_000, 4, 4, 36),
    ])
  func clientsAndPeersShareTheDescriptors(openFilesMax: Int, wanted: Int, clients: Int, peers: Int) {
    let limits = DescriptorBudget(openFilesMax: openFilesMax).limits(makeConfiguration(connectionsMax: wanted))
    #expect(limits == Admission.Limits(clientsMax: clients, peersMax: peers))
  }

  @Test(arguments: [(0, 1, 30), (1, 3, 90), (2, 3, 120), (4, 1, 120), (50, 3, 1500)])
  func peersMayBringEveryUploadOfTheCluster(hosts: Int, copies: Int, peers: Int) {
    let configuration = makeConfiguration(connectionsMax: 10, hosts: hosts, copies: copies)
    #expect(DescriptorBudget(openFilesMax: 524_288).limits(configuration).peersMax == peers)
  }

  /// With evenly spread keys, a host receives two connections for each copy of each of its own clients' uploads.
  @Test(arguments: 1...7) func theServicesLimitSufficesForTenThousandUploads(copies: Int) {
    let configuration = makeConfiguration(connectionsMax: 10_000, hosts: 50, copies: copies)
    let limits = DescriptorBudget(openFilesMax: 524_288).limits(configuration)
    #expect(limits.clientsMax == 10_000)
    #expect(limits.peersMax >= 2 * copies * 10_000)
  }

  @Test(arguments: [(524_288, false, 0), (524_288, true, 0), (20_000, false, 0), (20_000, true, 1), (1400, false, 1)])
  func aRefusalNamesTheSettingThatCausedIt(openFilesMax: Int, isPeer: Bool, lacksFiles: Int) throws {
    let budget = DescriptorBudget(openFilesMax: openFilesMax)
    let configuration = makeConfiguration(connectionsMax: 1024)
    let refusals = ConnectionRefusals(after: nil, ofPeer: isPeer, budget.limits(configuration), at: .now)
    let problem = try #require(budget.problem(for: refusals, configuration))
    #expect(problem.figures == ["clients": isPeer ? 0 : 1, "peers": isPeer ? 1 : 0, "open_files": lacksFiles])
    #expect(problem.reason.hasSuffix(lacksFiles == 1 ? "(LimitNOFILE=)" : "(MaxConnections=)"))
  }

  @Test(arguments: [false, true]) func aHigherLimitEndsTheProblem(isPeer: Bool) {
    let budget = DescriptorBudget(openFilesMax: 524_288)
    let limits = budget.limits(makeConfiguration(connectionsMax: 10))
    let refusals = ConnectionRefusals(after: nil, ofPeer: isPeer, limits, at: .now)
    #expect(budget.problem(for: refusals, makeConfiguration(connectionsMax: 9)) != nil)
    #expect(budget.problem(for: refusals, makeConfiguration(connectionsMax: 11)) == nil)
  }
}
