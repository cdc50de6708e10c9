import KVCore
import KVStore
import SimulationSupport

/// A scripted schedule for one rare case. It must pass with any seed, and fails if it has not reached its case.
struct Story: Sendable {
  static let all =
    ofSyncs + ofCounts + ofMoves + ofDamage + ofAbsentOwners + ofLostSettings + ofRestores + ofVersions
    + ofSlowTransfers + ofCompletions + ofHangingCoordinators + ofAborts + ofVotes
    + ofInterruptions + ofBadFiles + ofFailingDisks + ofRefills + ofNewGoals + ofKeyLogs + ofChains + ofOwnerOrder
    + ofRetries + ofSlowOwners + ofExpiry + ofRequests + ofImports + ofSecondSites + ofSizes + ofJoining
    + ofSessions + ofUpgrades

  let name: String
  let features: Set<Feature>
  let memberCount: Int
  /// How many further hosts are listed with weight 0.
  let relayCount: Int
  /// How many disks each member has, with the feature `disks`.
  let diskCount: Int
  /// The level of the release with which the cluster is founded.
  let level: ProtocolLevel
  /// Begins in a cluster at rest, which has a bucket and no values.
  let script: @Sendable (NodeWorld) async throws -> Void

  init(
    _ name: String, with features: Set<Feature> = [], memberCount: Int = 3, relayCount: Int = 0, diskCount: Int = 2,
    level: ProtocolLevel = .current, _ script: @escaping @Sendable (NodeWorld) async throws -> Void
  ) {
    (self.name, self.features, self.memberCount, self.script) = (name, features, memberCount, script)
    (self.relayCount, self.diskCount, self.level) = (relayCount, diskCount, level)
  }
}

/// Steps that stories share.
extension NodeWorld {
  /// The key of the workload that stories use. Its history is judged as in any schedule. The bucket's record is in another group.
  static let storyKey = 1

  /// Proves that the story has reached a case. A script that follows random faults may miss it.
  func reach(_ situation: String, if isReached: Bool) throws {
    guard isReached || setting.story != nil else { return }
    guard isReached else { throw Violation("the story has not reached its case: \(situation)") }
    driver.note("cases reached", "reached: \(situation)")
  }

  /// Waits for a case.
  func reach(_ situation: String, pauseSeconds: Double = 0.5, when isReached: () async throws -> Bool) async throws {
    try reach(situation, if: await comesTrue(withinSeconds: 200, pauseSeconds: pauseSeconds, isReached))
  }

  func comesTrue(withinSeconds: Double, pauseSeconds: Double = 0.5, _ isTrue: () async throws -> Bool) async rethrows
    -> Bool
  {
    let deadline = driver.seconds + withinSeconds
    while try await !isTrue() {
      guard driver.seconds < deadline else { return false }
      await pause(pauseSeconds)
    }
    return true
  }

  /// Gives the story's key a new large value, and waits for its copies. Returns its owners.
  @discardableResult
  func storeAtRest() async throws -> [SimulatedHost] {
    try await reach("a value is stored") { await workload.write(.put, Self.storyKey, at: 0, isLarge: true) == .done }
    _ = try await awaitRest()
    return hosts.filter { $0.dataDisk.image.storyFile != nil }
  }

  /// A key whose first owners are node1 and node2.
  func keyOfFirstTwoHosts(below prefix: String = "key") async throws -> String {
    try await findKeys(count: 1, firstOwners: ["node1", "node2"], below: prefix)[0]
  }

  /// Exactly so many keys whose owners begin with these hosts.
  func findKeys(count: Int, firstOwners: [String], below prefix: String = "key") async throws -> [String] {
    let listStart = "[" + firstOwners.map { "\"\($0)\"" }.joined(separator: ",")
    var keys: [String] = []
    for key in (0..<60).map({ "\(prefix)\($0)" }) where try await ask("GET", "\(key)?owners").text.contains(listStart) {
      keys.append(key)
      if keys.count == count { return keys }
    }
    throw Violation("the story has not reached its case: \(keys.count) of \(count) keys of \(firstOwners)")
  }

  @discardableResult
  func addDisk(to host: SimulatedHost) async throws -> SimulatedDisk {
    let disk = try host.bay.emptyDisk()
    try reach("a disk is added", if: await host.order(.add(path: disk.path)))
    return disk
  }

  /// Waits until a host has carried out a change of the list, although others may be down.
  func awaitChange(at host: SimulatedHost, _ change: () async throws -> Void) async throws {
    let version = try required(await client.status(of: host.index)).layout
    try await change()
    try await reach("the list has changed") {
      await client.status(of: host.index).map { $0.layout > version && $0.progress == nil } ?? false
    }
  }
}

extension DiskImage {
  /// The inode at a path.
  func inode(at path: [String]) -> Int? {
    path.reduce(Self.root) { directory, name in directory.flatMap { self[Entry(name, in: $0)] } }
  }

  /// The inode of the directory for the story's key, on the disk of a data directory.
  var storyDirectory: Int? { Self.storyPath.flatMap { inode(at: $0.dropLast()) } }
  /// The inode of that key's value or tombstone.
  var storyFile: Int? { Self.storyPath.flatMap(inode) }

  private static var storyPath: [String]? { try? path(of: Key(Keys.name(NodeWorld.storyKey).utf8)) }

  /// Where a key's file lies in a store.
  static func path(of key: Key) -> [String] {
    let path = ValuePath(key: key, slot: key.slot)
    return [StoreName.values] + path.directories + [path.fileName]
  }
}
