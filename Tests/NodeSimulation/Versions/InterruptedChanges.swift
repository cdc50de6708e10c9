import KVCluster
import KVCore
import KVStore
import SimulationSupport

extension Story {
  static let ofInterruptions =
    InterruptedChanges.Case.allCases.map { chosen in
      Story("interrupted-\(chosen)", with: [.interruptions], chosen)
    } + [Story("interrupted-with-tls", with: [.interruptions, .readme], .keptCopy)]

  private init(_ name: String, with features: Set<Feature>, _ chosen: InterruptedChanges.Case) {
    self.init(name, with: features) { world in
      try await world.beginVersions()
      try await InterruptedChanges.run([chosen], in: world)
    }
  }
}

/// Changes of a history whose coordinator dies when only its own disk has accepted a step. The other hosts go on, and then that disk
/// returns. Random faults hardly ever hit such a moment. Each case has a key of its own, which is judged like all others.
struct InterruptedChanges {
  enum Case: CaseIterable {
    case numbering, keeping, keptCopy, fencedLock, fencedRemoval, predecessor, doubt, listing, lostRules
  }

  let world: NodeWorld
  let key: VersionedKey

  private var versions: VersionWorkload { world.versions }
  private var anyHost: Int { world.driver.draw { $0.pick(world.administrator.members.filter(\.isUp)) }.index }

  static func run(_ cases: [Case] = Case.allCases, in world: NodeWorld) async throws {
    guard world.administrator.copies == 3, world.administrator.members.count >= 3 else { return }
    for (chosen, key) in zip(Case.allCases, world.versions.storyKeys) where cases.contains(chosen) {
      world.driver.tell("the case \(chosen)")
      try await InterruptedChanges(world: world, key: key).run(chosen)
    }
    try await world.readAtRest()
  }

  private func run(_ chosen: Case) async throws {
    switch chosen {
    case .numbering: try await replaceFirstValueTwice()
    case .keeping: try await replaceWhatIsNotChosen()
    case .keptCopy: try await removeWhatWasKept()
    case .fencedLock: try await changePredecessor { id in await versions.hold(id, of: key, true, at: anyHost) }
    case .fencedRemoval: try await changePredecessor { id in await versions.remove(id, of: key, at: anyHost) }
    case .predecessor: try await promoteWhatIsBeingRemoved()
    case .doubt: try await overtakeWriteInDoubt()
    case .listing: try await writeAmidListing()
    case .lostRules: try await writeWithoutRules()
    }
    try await world.startAll()
    try await world.eventually(pauseSeconds: 1) { try await world.settledStatuses() }
  }

  // MARK: Cases

  private func replaceFirstValueTwice() async throws {
    try await interrupt { try await versions.put(key, at: $0) }
    try await write()
  }

  /// The second write finds the first on one disk, and the third finds neither.
  private func replaceWhatIsNotChosen() async throws {
    let first = try await write()
    let host = try await interrupt { try await versions.put(key, at: $0) }
    if let host { try await rejoin(host) }
    try await interrupt { try await versions.put(key, at: $0) }
    try await insist { try await versions.put(key, expecting: first, at: anyHost) }
  }

  private func removeWhatWasKept() async throws {
    let (_, current) = (try await write(), try await write())
    try await interrupt { try await versions.put(key, at: $0) }
    try await insist { await versions.remove(current, of: key, at: anyHost) }
  }

  /// One disk has the predecessor as the current version, while the others change it as an old one.
  private func changePredecessor(by change: (String) async -> VersionOperation) async throws {
    let (predecessor, current) = (try await write(), try await write())
    try await interrupt { await versions.remove(current, of: key, at: $0) }
    try await insist { await change(predecessor) }
  }

  /// One disk has the predecessor's removal, and another has it as the current version. A reader meets them one after the other.
  private func promoteWhatIsBeingRemoved() async throws {
    let (predecessor, current) = (try await write(), try await write())
    let first = try await interrupt(atOldVersion: predecessor) { await versions.remove(predecessor, of: key, at: $0) }
    try await interrupt { await versions.remove(current, of: key, at: $0) }
    guard let first else { return }
    try await first.start()
    try await insist { try await versions.read(predecessor, of: key, at: first.index) }
  }

  /// A write is chosen, but its coordinator's answer is late. Another write follows before the next owner is asked.
  private func overtakeWriteInDoubt() async throws {
    try await write()
    var wasLate = false
    for receiver in world.administrator.members {
      let trap = world.network.hold { if case .written? = try? PeerResponse($0) { true } else { false } }
      async let held = versions.put(key, at: receiver.index)
      await pause(1)
      world.network.disarm()
      try await write()
      _ = try await held
      trap.release()
      wasLate = wasLate || trap.sender != nil
    }
    try world.reach("the answer about a chosen write was late", if: wasLate)
  }

  /// A version is replaced while the owners' pages of old versions are on their way, and then at any moment of a slow listing.
  private func writeAmidListing() async throws {
    // The first becomes an old version, by whose name the trap knows a page.
    for _ in 0..<2 { try await write() }
    let (lister, name) = (anyHost, "%00kvnode".utf8)
    let trap = world.network.hold { body in body.indices.contains { body[$0...].starts(with: name) } }
    async let held: Void = versions.list("\(VersionedKey.bucket)/", limit: 1000, at: lister)
    await pause(0.2)
    world.network.disarm()
    try world.reach("a listing waits for old versions", if: trap.sender != nil)
    try await write()
    trap.release()
    try await held
    world.network.slowDown(lister)
    defer { world.network.slowDown(nil) }
    for _ in 0..<6 {
      async let listing: Void = versions.list("\(VersionedKey.bucket)/", limit: 1000, at: lister)
      await pause(world.driver.draw { $0.ticks(0...0.4) })
      if world.driver.draw({ $0.chance(0.3) }) {
        try await versions.delete(key, at: anyHost)
      } else {
        try await write()
      }
      try await listing
    }
  }

  /// Each host in turn loses its copy of the rules, and cannot get them back before a write.
  private func writeWithoutRules() async throws {
    try await write()
    for host in world.administrator.members {
      host.kill()
      var image = host.dataDisk.image
      let file = DiskImage.Entry("settings", in: DiskImage.root)
      _ = try required(image[file])
      image.apply(.names([(file, nil)]))
      host.dataDisk.replace(by: image)
      let trap = world.network.hold { if case .settings? = try? PeerResponse($0) { true } else { false } }
      try await host.start()
      await pause(1)
      try await versions.put(key, at: anyHost)
      try world.reach("a write has come before the rules", if: trap.sender != nil)
      world.network.disarm()
      trap.release()
      try await world.eventually(pauseSeconds: 1) { try await world.settledStatuses() }
    }
  }

  // MARK: Steps

  /// Returns the new version's id.
  @discardableResult
  private func write() async throws -> String {
    try required(await insist { try await versions.put(key, at: anyHost) }.ids.first)
  }

  @discardableResult
  private func insist(_ attempt: () async throws -> VersionOperation) async throws -> VersionOperation {
    try await world.eventually(pauseSeconds: 1) {
      let operation = try await attempt()
      guard operation.result != .nothing, operation.result != .unknown else {
        throw Unsettled("\(key.title) cannot be used while a host is down")
      }
      return operation
    }
  }

  /// Has a host coordinate again, without the wait in which repair would settle what it has accepted.
  private func rejoin(_ host: SimulatedHost) async throws {
    try await host.start()
    await pause(0.3)
  }

  /// Interrupts a change at the key, or at its old version with that id.
  @discardableResult
  private func interrupt(
    atOldVersion id: String? = nil, _ change: @Sendable (Int) async throws -> VersionOperation
  ) async throws -> SimulatedHost? {
    let own = try Key(key.name.utf8)
    let register = try id.map { try required(VersionID($0.utf8).flatMap(own.oldVersion)) } ?? own
    // An owner that lags behind would also change, by catching up.
    await pause(0.1)
    let before = files(of: register)
    let host = try await world.interruptChange(of: register, through: world.hosts[anyHost]) { _ = try await change($0) }
    let after = files(of: register)
    let changed = world.hosts.indices.filter { after[$0] != before[$0] }
    try world.reach("only the coordinator has accepted a step", if: changed == [host?.index])
    return host
  }

  /// The attributes of the register's file on each host, which have its ballot. A key shares its file with the version that it keeps.
  private func files(of register: Key) -> [[[String: [UInt8]]]] {
    let path = DiskImage.path(of: register)
    return world.hosts.map { host in
      host.storingDisks.map(\.image).compactMap { image in
        (image.inode(at: path) ?? image.inode(at: [DiskFiles.storeName] + path)).map { inode in
          image.inodes[inode].attributes.filter { register.isOldVersion || $0.key != ValueAttribute.oldVersionName }
        }
      }
    }
  }
}

extension NodeWorld {
  /// Kills the coordinator of a change when it has accepted something for the register, and no other owner has. Returns that host,
  /// which stays down; nil if the change has not come so far.
  func interruptChange(
    of register: Key, through receiver: SimulatedHost, _ change: @Sendable (Int) async throws -> Void
  ) async throws -> SimulatedHost? {
    let trap = network.hold { (try? PeerRequest($0))?.proposedBallot(for: register) != nil }
    async let operation: Void = change(receiver.index)
    let deadline = driver.seconds + 5
    while trap.sender == nil, driver.seconds < deadline { await pause(0.05) }
    await pause(0.1)
    let coordinator = trap.sender.map { hosts[$0] }
    if let coordinator {
      driver.note("changes of versions interrupted", "\(coordinator.name) dies amid a change")
      // The receiver would ask the next owner.
      for host in [receiver, coordinator] { host.kill() }
      if receiver !== coordinator { try await receiver.start() }
    }
    network.disarm()
    try await operation
    trap.release()
    return coordinator
  }
}

extension PeerRequest {
  var registerQuestions: [KeyRequest] {
    switch self {
    case .register(let question): [question]
    case .registers(let questions): questions
    case .disks(let questions):
      questions.compactMap { if case .register(let question) = $0.vote { question } else { nil } }
    default: []
    }
  }

  func proposedBallot(for key: Key) -> Ballot? {
    for question in registerQuestions where question.key == key {
      if case .accept(let ballot, _) = question.request { return ballot }
    }
    return nil
  }
}
