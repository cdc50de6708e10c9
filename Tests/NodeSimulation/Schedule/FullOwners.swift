import KVCluster
import KVCore
import KVLinux
import SimulationSupport

/// What must hold while disks are full. Each story begins and ends at rest.
extension NodeWorld {
  private static let key = "beside-a-full-disk"

  func liveWithFullOwners() async throws {
    guard administrator.copies > 1 else { return try await moveOnlyCopiesToFullHost() }
    try await readBesideFullOwnerAndDeadOne()
    try await keepValueBesideTwoFullOwners()
    try await moveBesideFullHost()
  }

  /// The owners of a key, in a drawn order.
  func owners(of key: String) async throws -> [SimulatedHost] {
    try await eventually(pauseSeconds: 1) {
      let text = await client.send("GET", "\(key)?owners", to: administrator.members[0].index).text
      let owners = administrator.members.filter { text.contains("\"\($0.name)\"") }
      guard owners.count == 3 else { throw Unsettled("the owners are \(text)") }
      return driver.draw { $0.shuffled(owners) }
    }
  }

  /// Repeats a request until it has one of these statuses.
  @discardableResult
  func insist(
    _ method: String, _ key: String, _ body: [UInt8] = [], at host: SimulatedHost,
    on statuses: Set<Int> = [200, 201, 204]
  ) async throws -> Reply {
    try await eventually(pauseSeconds: 5) {
      let reply = await client.send(method, key, [], body, to: host.index)
      guard reply.status.map(statuses.contains) == true else { throw Unsettled("\(method) \(key) keeps failing") }
      return reply
    }
  }

  func copyCount(of key: String, _ bytes: [UInt8]) throws -> Int {
    try hosts.filter(\.isUp).flatMap { try $0.storedFiles() }
      .count { $0.key.bytes.elementsEqual(key.utf8) && $0.content?.bytes == bytes }
  }

  /// Sends a PUT while `owners` have free space, and fills their disks between the promises and the ACCEPT. An owner
  /// that is full from the start would refuse the write before any owner accepts it.
  func put(
    _ key: String, _ headers: [String], _ value: [UInt8], at host: SimulatedHost, filling owners: [SimulatedHost]
  )
    async -> Reply
  {
    for owner in owners { owner.setFull(false) }
    _ = network.hold { message in
      if (try? PeerResponse(message))?.hasPromise == true { for owner in owners { owner.setFull(true) } }
      return false
    }
    let reply = await client.send("PUT", key, headers, value, to: host.index)
    network.disarm()
    for owner in owners { owner.setFull(true) }
    return reply
  }

  /// A value that the full owner has missed can be read and deleted, and no new one is acknowledged with a single copy.
  private func readBesideFullOwnerAndDeadOne() async throws {
    let owners = try await self.owners(of: Self.key)
    let (full, dead, last) = (owners[0], owners[1], owners[2])
    let value = Values.bytes(of: driver.draw { $0.pick([1, 2]) })
    driver.note("owners full", "\(full.name) is full, and \(dead.name) dies")
    full.setFull(true)
    try await insist("PUT", Self.key, value, at: last)
    dead.kill()
    try await readAtOnce(through: [last, full])
    for host in [last, full] {
      guard try await insist("GET", Self.key, at: host).body == value else {
        throw Violation("a full owner hides a value")
      }
      full.losePower()
      try await startAll(but: dead)
    }
    if driver.draw({ $0.chance(0.5) }) {
      try await insist("DELETE", Self.key, at: last, on: [204, 404])
      try await insist("GET", Self.key, at: full, on: [404])
    }
    for _ in 0..<2 {
      let reply = await put(Self.key, ["Idempotency-Key: alone"], Values.bytes(of: 3), at: last, filling: [full])
      if reply.outcome == .done, try copyCount(of: Self.key, Values.bytes(of: 3)) < 2 {
        throw Violation("a value is acknowledged with one copy")
      }
      _ = await client.send("GET", Self.key, to: last.index)
    }
    try await recover(owners)
  }

  /// Each reader needs a round, and these outbid each other. Only one that has tried for seconds may give up.
  private func readAtOnce(through owners: [SimulatedHost]) async throws {
    for host in owners { host.slowSeconds = 0.05 }
    defer { for host in owners { host.slowSeconds = 0 } }
    let begun = driver.seconds
    let areFailed = await owners.concurrentMap(on: IOExecutor.current) { [self] host in
      await client.send("GET", Self.key, to: host.index).status == 503 && driver.seconds - begun < 2
    }
    if areFailed.contains(true) { throw Violation("two readers keep each other from a value") }
  }

  /// A write that only one owner could take does not displace the value that all have.
  private func keepValueBesideTwoFullOwners() async throws {
    let (owners, value) = (try await self.owners(of: Self.key), Values.bytes(of: 5))
    try await insist("PUT", Self.key, value, at: owners[0])
    try await eventually(pauseSeconds: 1) {
      guard try copyCount(of: Self.key, value) == 3 else { throw Unsettled("a value does not get its copies") }
    }
    // A full owner that is late looks like one that is away, and may have the write. So the write is judged only if none was.
    let begun = driver.seconds
    _ = await put(Self.key, [], Values.bytes(of: 7), at: owners[0], filling: Array(owners.dropFirst()))
    _ = await client.send("DELETE", Self.key, ["If-Match: \"\(Values.tag(of: 9))\""], to: owners[0].index)
    let copyCounts = try [value, Values.bytes(of: 7)].map { try copyCount(of: Self.key, $0) }
    guard copyCounts.contains(where: { $0 >= 2 }) || driver.seconds - begun > 3 else {
      throw Violation("a value with one copy has displaced one with three")
    }
    try await recover(owners)
  }

  /// A full host that stays an owner does not hold up a change of the list, and one that becomes an owner costs no value a copy.
  private func moveBesideFullHost() async throws {
    let (owners, value) = (try await self.owners(of: Self.key), Values.bytes(of: 4))
    let isStaying = administrator.members.count == 3
    let full = administrator.members.first { host in isStaying || !owners.contains { $0 === host } } ?? owners[0]
    full.setFull(true)
    try await insist("PUT", Self.key, value, at: owners[0])
    let asked = administrator.members[0]
    let version = try await eventually { try await layoutVersion(at: asked) }
    // Three others hold these, so it can only become their owner. Of a value in parts it may own some parts already.
    let others = try administrator.members.filter { $0 !== full }.flatMap { try $0.storedFiles() }
    let foreign = Dictionary(grouping: others, by: \.key).filter { $0.value.count == 3 }
    // With three hosts another order would move nothing.
    let spare = hosts.first { host in !administrator.members.contains { $0 === host } }
    if isStaying, let spare {
      try await administrator.replace(administrator.members[1], by: spare)
    } else {
      await administrator.reorder()
    }
    // Other hosts change the weights of its disks, so that values move among them.
    var reports: [Problem.Code] = !isStaying || setting.has(.disks) ? [.moveBlocked] : []
    // After a disaster, the spare host may tell an owner that it was restored. That one begins empty, and no quorum is left without the full one.
    if isStaying, spare != nil, setting.has(.disaster) { reports += [.moveBlocked, .stalled] }
    try await eventually {
      let status = await client.status(of: asked.index)
      guard let status, status.layout > version,
        status.progress == nil || status.problems.contains(where: { reports.contains($0.code) })
      else { throw Unsettled("a full host holds up a move without saying so") }
    }
    await pause(5)
    let files = try full.storedFiles().filter { $0.lacksRoom && foreign[$0.key] != nil }
    guard files.isEmpty else { throw Violation("a value has moved to a host without its bytes") }
    try await recover(administrator.members)
  }

  /// Each read succeeds while a change waits for a full new owner, and the change ends once that has room.
  private func moveOnlyCopiesToFullHost() async throws {
    let (keys, value, asked) = ((0..<12).map { "\(Self.key)-\($0)" }, Values.bytes(of: 4), administrator.members[0])
    for key in keys { try await insist("PUT", key, value, at: asked) }
    let version = try await eventually { try await layoutVersion(at: asked) }
    for host in administrator.members { host.setFull(true) }
    driver.note("owners full", "all hosts are full, and each value is to move")
    await administrator.reorder(within: 0)
    for _ in 0..<20 {
      let replies = await keys.concurrentMap(on: IOExecutor.current) { [self] in
        await client.send("GET", $0, to: asked.index)
      }
      guard replies.allSatisfy({ $0.body == value }) else { throw Violation("a full new owner hides a value") }
      await pause(0.05)
    }
    try await eventually {
      guard await client.status(of: asked.index)?.problems.contains(where: { $0.code == .moveBlocked }) == true else {
        throw Unsettled("a full host holds up a move without saying so")
      }
    }
    await pause(10)
    guard try await eventually({ try await layoutVersion(at: asked) }) < version + 30 else {
      throw Violation("groups move to a full host again and again")
    }
    for host in administrator.members { host.setFull(false) }
    try await eventually { try await settledStatuses() }
    for key in keys { try await insist("DELETE", key, at: asked) }
    try await readAtRest()
  }

  private func layoutVersion(at host: SimulatedHost) async throws -> Int {
    guard let status = await client.status(of: host.index) else { throw Unsettled("\(host.name) reports no status") }
    return status.layout
  }

  /// Once all have room, what the key holds gets three copies without a read.
  private func recover(_ owners: [SimulatedHost]) async throws {
    for host in owners { host.setFull(false) }
    try await startAll()
    try await eventually {
      let files = try owners.flatMap { try $0.storedFiles() }.filter { $0.key.bytes.elementsEqual(Self.key.utf8) }
      guard files.allSatisfy({ $0.content != nil }) else { throw Unsettled("an owner with room stays without a copy") }
    }
    try await insist("DELETE", Self.key, at: owners[0], on: [204, 404])
    try await readAtRest()
  }
}

extension PeerResponse {
  /// Whether the response contains an owner's promise for a key.
  fileprivate var hasPromise: Bool {
    switch self {
    case .register(.promised, _): true
    case .reads(let votes): votes.contains { if case .register(.promised, _) = $0 { true } else { false } }
    case .disks(let votes): votes.contains { if case .key(.register(.promised, _)) = $0.vote { true } else { false } }
    default: false
    }
  }
}
