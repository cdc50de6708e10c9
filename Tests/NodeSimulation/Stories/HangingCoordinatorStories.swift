import KVCore
import SimulationSupport

extension Story {
  /// A write succeeds although the disks of the host that the client asks have just begun to hang.
  static let ofHangingCoordinators = [
    Story("coordinator-hangs", with: [.disks]) { world in
      try await world.ask("PUT", "value", [0], at: 0)
      try await world.writeThroughHangingHosts {
        // After a read, the disk can promise a ballot from memory.
        try await world.ask("GET", "value", at: $0)
      } by: {
        await world.client.send("PUT", "value", [], [1], to: $0).outcome == .done
      }
      try await world.ask("DELETE", "value", at: 0)
    },
    Story("coordinator-of-versions-hangs", with: [.disks, .interruptions]) { world in
      try await world.beginVersions()
      let key = world.versions.storyKeys[0]
      try await world.writeThroughHangingHosts(by: { try await world.versions.put(key, at: $0).result == .done })
    },
  ]
}

extension NodeWorld {
  /// The write must end during a hang of this length, because the hang might never end.
  private static let hangSeconds = 25.0

  /// Restarts raise a host's ballot counter, which the hanging disk cannot record. Depending on which host that is, it
  /// outbids either the write's PREPARE, or its ACCEPT after another owner has accepted.
  fileprivate func writeThroughHangingHosts(
    after prepare: (Int) async throws -> Void = { _ in }, by write: (Int) async throws -> Bool
  ) async throws {
    await calmNetwork()
    for offset in [2, 1] {
      for host in 0..<3 {
        let other = hosts[(host + offset) % 3]
        try await prepare(host)
        for _ in 0..<2 { try await cause(.restart, on: other, other.dataDisk, for: 2) }
        let endSeconds = driver.seconds + Self.hangSeconds
        async let hangEnded: Void = hosts[host].hangStoringDisks(for: Self.hangSeconds)
        guard try await write(host), driver.seconds < endSeconds else {
          throw Violation("a write depends on a hanging disk of its coordinator")
        }
        await hangEnded
        try await eventually(pauseSeconds: 1) { try await settledStatuses() }
      }
    }
  }
}
