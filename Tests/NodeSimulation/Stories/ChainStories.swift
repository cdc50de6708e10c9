import KVCore
import SimulationSupport

extension Story {
  /// Copies flow from owner to owner. An owner fetches a value again that has arrived wrong, so these count the bytes.
  static let ofChains = [
    Story("chain", with: [.readme]) { try await $0.storeAlongChain() },
    Story("broken-chain", with: [.readme]) { try await $0.killFirstOfChain() },
    Story("relayed-chain", relayCount: 1) { try await $0.storeAlongChain(through: 3) },
    Story("broken-relayed-chain", relayCount: 1) { try await $0.killFirstOfChain(through: 3, among: 0...2) },
    Story("crawling-chain") { try await $0.storeOverSlowLinks() },
    Story("slow-follower") { try await $0.storeBesideSlowDisk() },
  ]
}

extension NodeWorld {
  private static let chainedKey = "chained"
  private static let chainedBytes = Array((1...60).map { Values.bytes(of: 2 * $0) }.joined())

  fileprivate func storeAlongChain(through host: Int = 0) async throws {
    try await storeChained(copyCount: 3, through: host)
    guard hosts.allSatisfy({ sentShare(of: $0) < 1.2 }) else { throw Violation("a host sends a value twice") }
  }

  /// The first owner of the chain is the one that has sent the most.
  fileprivate func killFirstOfChain(through host: Int = 0, among owners: ClosedRange<Int> = 1...2) async throws {
    let findFirst = {
      self.hosts[owners].filter { self.sentShare(of: $0) > 0.5 }.max { self.sentShare(of: $0) < self.sentShare(of: $1) }
    }
    var first: SimulatedHost?
    try await storeChained(copyCount: 2, through: host) {
      try await reach("an owner has passed half on", pauseSeconds: 0.001) { findFirst() != nil }
      try reach("it is not done", if: sentShare(of: required(findFirst())) < 1)
      first = findFirst()
      first?.kill()
    }
    try await first?.start()
  }

  fileprivate func storeOverSlowLinks() async throws {
    try await storeChained(copyCount: 3) { network.slowDown(hosts: [1, 2]) }
    guard sentShare(of: hosts[0]) > 1.1 else { throw Violation("a chain that crawls is kept") }
  }

  /// Node2 decides the writes, so their sender times only the copies. The slow owner is the first of the chain only by chance.
  fileprivate func storeBesideSlowDisk() async throws {
    await calmNetwork()
    // The verdict takes three periods with a sample, and not every write gives one.
    let keys = try await findKeys(count: 7, firstOwners: ["node2"])
    hosts[2].syncSecondsMin = 1.2
    var seconds = 0.0
    for key in keys {
      let began = driver.seconds
      try await ask("PUT", key, Values.bytes(of: 2))
      seconds = driver.seconds - began
    }
    guard seconds < 1 else { throw Violation("a slow follower is not noticed") }
    hosts[2].syncSecondsMin = 0
    for key in keys { try await ask("DELETE", key) }
  }

  private func sentShare(of host: SimulatedHost) -> Double {
    Double(network.traffic(of: host.index).sentBytes) / Double(Self.chainedBytes.count)
  }

  private func storeChained(copyCount count: Int, through host: Int = 0, meanwhile: () async throws -> Void = {})
    async throws
  {
    await calmNetwork()
    async let reply = client.asRoot.send("PUT", Self.chainedKey, [], Self.chainedBytes, to: host)
    try await meanwhile()
    guard await reply.outcome == .done else { throw Violation("a chained PUT fails") }
    network.slowDown(nil)
    try await reach("the copies are there") { try copyCount(of: Self.chainedKey, Self.chainedBytes) == count }
    for host in hosts where network.traffic(of: host.index).receivedBytes > Self.chainedBytes.count * 14 / 10 {
      throw Violation("\(host.name) has received a value again")
    }
    try await ask("DELETE", Self.chainedKey, at: host)
  }

  /// Waits until late messages are forgotten, and counts the traffic from then on.
  func calmNetwork() async {
    network.steady()
    await pause(Self.speedMemorySeconds)
    network.clearTraffic()
  }
}
