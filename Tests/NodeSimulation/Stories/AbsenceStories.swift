import KVCluster
import KVCore
import KVReplica
import SimulationSupport

extension Story {
  /// An owner returns with something that the others do not have.
  static let ofAbsentOwners = [
    Story("missed-deletion") { try await $0.returnAfterDeletion() },
    Story("owner-again", memberCount: 4) { try await $0.becomeOwnerAgain() },
    Story("stale-owner-stays", memberCount: 4) { try await $0.stayOwnerWithStaleValue() },
    Story("undecided-write") { try await $0.returnWithUndecidedWrite() },
  ]
}

extension NodeWorld {
  /// A little longer than a move waits for a host that is down.
  private static let absenceSeconds = PeerReports.gracePeriod.inSeconds + 10

  /// An owner is down for much longer than tombstones are usually kept.
  fileprivate func returnAfterDeletion() async throws {
    let owners = try await storeAtRest()
    owners[0].kill()
    try await deleteStoryKey(readingAt: owners[1])
    await pause(30)
    try await readWithVote(of: owners[0], without: owners[1])
  }

  /// While a host is down, its key moves away, is deleted and forgotten, and moves back.
  fileprivate func becomeOwnerAgain() async throws {
    let owners = try await storeAtRest()
    let (absent, other) = (owners[0], try required(hosts.first { $0.dataDisk.image.storyFile == nil }))
    absent.kill()
    await pause(Self.absenceSeconds)
    try await awaitChange(at: other) { await administrator.swap(absent, other) }
    try await deleteStoryKey(readingAt: other)
    try await reach("the deletion is forgotten") { hosts.allSatisfy { !$0.isUp || $0.dataDisk.image.storyFile == nil } }
    try await awaitChange(at: other) { await administrator.swap(absent, other) }
    try await readWithVote(of: absent, without: owners[1])
  }

  /// An owner has missed a write, and stays while another gives its place to a host that is down. Those two are a quorum then.
  fileprivate func stayOwnerWithStaleValue() async throws {
    let owners = try await storeAtRest()
    let (leaving, stale, current) = (owners[0], owners[1], owners[2])
    let (new, before) = (
      try required(hosts.first { $0.dataDisk.image.storyFile == nil }), stale.dataDisk.image.storyFile
    )
    stale.kill()
    try await reach("a write is missed") { await workload.write(.put, Self.storyKey, at: current.index) == .done }
    // The restart empties the backlogs of repair, and no comparison gets through.
    for host in hosts { host.kill() }
    let comparisons = network.hold {
      switch try? PeerRequest($0) {
      case .digests?, .sharedDigests?, .repair?: true
      default: false
      }
    }
    for host in owners { try await host.start() }
    await pause(Self.absenceSeconds)
    try reach("the owner is still stale", if: stale.dataDisk.image.storyFile == before)
    try await awaitChange(at: current) { await administrator.swap(leaving, new) }
    current.kill()
    try await new.start()
    try await reach("the key is read") { try await workload.read(Self.storyKey, at: stale.index).result != .nothing }
    comparisons.release()
    network.disarm()
    try await startAll()
    try await readAtRest()
  }

  /// Only the coordinator has accepted a write. The others restart, so that they refuse its ballot from then on.
  fileprivate func returnWithUndecidedWrite() async throws {
    try await storeAtRest()
    let before = hosts.map(\.dataDisk.image.storyFile)
    _ = try await interruptChange(of: Key(Keys.name(Self.storyKey).utf8), through: hosts[0]) { [self] in
      await workload.write(.put, Self.storyKey, at: $0)
    }
    try reach("one owner has the write", if: hosts.count { $0.dataDisk.image.storyFile != before[$0.index] } == 1)
    for host in hosts { host.kill() }
    try await startAll()
    try await readAtRest()
  }

  private func deleteStoryKey(readingAt host: SimulatedHost) async throws {
    try await reach("the value is deleted") {
      await workload.delete(Self.storyKey, at: host.index)
      return try await workload.read(Self.storyKey, at: host.index).result == .found(nil)
    }
  }

  /// Starts the host that was down, and makes it a part of each quorum.
  private func readWithVote(of absent: SimulatedHost, without other: SimulatedHost) async throws {
    let image = absent.dataDisk.image
    try reach("the absent owner has the deleted value", if: !image.inodes[required(image.storyFile)].bytes.isEmpty)
    other.kill()
    try await absent.start()
    try await reach("the key is read") { try await workload.read(Self.storyKey, at: absent.index).result != .nothing }
    try await startAll()
    try await readAtRest()
  }
}
