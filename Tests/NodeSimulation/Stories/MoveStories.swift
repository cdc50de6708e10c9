import KVCore
import SimulationSupport

extension Story {
  /// Clients use a key while its value is on its way to other owners.
  static let ofMoves = [Story("waiting-move", with: [.oneCopy]) { try await $0.readAmidWaitingMove() }]
}

extension NodeWorld {
  /// The new owner of an only copy has no room for it at first, and all hosts are asked for it meanwhile.
  fileprivate func readAmidWaitingMove() async throws {
    let old = try await storeAtRest()[0]
    let new = hosts[(old.index + 1) % hosts.count]
    new.dataDisk.defects.isFull = true
    await administrator.swap(old, new)
    try await reach("the move has begun") { await client.status(of: old.index)?.progress != nil }
    await pause(20)
    for host in hosts { try await workload.read(Self.storyKey, at: host.index) }
    try reach("the new owner lacks the value", if: new.dataDisk.image.storyFile == nil)
    new.dataDisk.defects.isFull = false
    try await readAtRest()
    try reach("the value has moved", if: new.dataDisk.image.storyFile != nil)
  }
}
