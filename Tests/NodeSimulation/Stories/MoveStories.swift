import KVCluster
import KVCore
import SimulationSupport

extension Story {
  /// Clients use a key while its value is on its way to other owners.
  static let ofMoves = [
    Story("waiting-move", with: [.oneCopy]) { try await $0.readAmidWaitingMove() },
    Story("unanswered-sweep", with: [.oneCopy]) { try await $0.retryUnansweredSweep() },
  ]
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

  /// The former owner asks the new one whether it has the value, and the connection breaks.
  fileprivate func retryUnansweredSweep() async throws {
    let old = try await storeAtRest()[0]
    let new = hosts[(old.index + 1) % hosts.count]
    let key = try Key(Keys.name(Self.storyKey).utf8)
    await administrator.swap(old, new)
    try await reach("the value has moved", pauseSeconds: 0.05) { new.dataDisk.image.storyFile != nil }
    let trap = network.hold { message in
      (try? PeerRequest(message))?.registerQuestions.contains { $0.key == key && $0.request == .read } == true
    }
    trap.lose()
    try await reach("the sweep has asked", pauseSeconds: 0.05) { trap.sender == old.index }
    await pause(0.5)
    network.disarm()
    try reach("the sweep has failed", if: old.dataDisk.image.storyFile != nil)
    guard await comesTrue(withinSeconds: 5, { old.dataDisk.image.storyFile == nil }) else {
      throw Violation("a failed sweep is not retried soon")
    }
    try await readAtRest()
  }
}
