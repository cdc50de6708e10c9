import KVCore
import SimulatedSystem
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
    Story("coordinator-has-last-record") { try await $0.readRecordFromSlowDisk() },
    Story("coordinator-reads-replaced-record") { try await $0.readReplacedRecordBesideHangingDisk() },
  ]
}

extension NodeWorld {
  /// The write must end during a hang of this length, because the hang might never end.
  private static let hangSeconds = 25.0

  /// The host stops waiting for its own copy of an upload's record, but must return to it when no other owner can read
  /// the record.
  fileprivate func readRecordFromSlowDisk() async throws {
    try await withUncachedUpload { target in
      for host in hosts[1...] { host.dataDisk.setUnreadable(true) }
      async let hangEnded: Void = hosts[0].hangStoringDisks(for: 3)
      await pause(0.01)
      guard await client.send("HEAD", target, to: 0).outcome == .done else {
        throw Violation("a host gives up the only readable copy of a record")
      }
      await hangEnded
      for host in hosts[1...] { host.dataDisk.setUnreadable(false) }
    }
  }

  /// The record is replaced while the host waits for its own copy, so the other owners no longer have that version.
  fileprivate func readReplacedRecordBesideHangingDisk() async throws {
    try await withUncachedUpload { target in
      let endSeconds = driver.seconds + Self.hangSeconds
      async let hangEnded: Void = hosts[0].hangStoringDisks(for: Self.hangSeconds)
      // The reads overlap, so that one of them spans the moment at which the record is replaced.
      async let results = Array(1...8).concurrentMap(on: .current) { [self] reader in
        await pause(Double(reader) / 2)
        return await client.send("HEAD", target, to: 0).outcome == .done && driver.seconds < endSeconds
      }
      let appended = await client.send("PATCH", target, ["Upload-Offset: 1", "Upload-Complete: ?0"], [2], to: 1)
      try reach("the record is replaced", if: appended.outcome == .done)
      if await results.contains(false) { throw Violation("the read of a replaced record waits for a hanging disk") }
      await hangEnded
    }
  }

  /// Runs the script with the target of a resumable upload of one byte, whose record node1 must read from its disk.
  private func withUncachedUpload(_ script: (_ target: String) async throws -> Void) async throws {
    await calmNetwork()
    simulated_system_bypass_page_cache(true)
    defer { simulated_system_bypass_page_cache(false) }
    let creation = await client.send("PUT", "resumable", ["Upload-Complete: ?0"], [1], to: 0)
    let target = "resumable" + (try required(creation.fields["Location"]))
    await pause(1)
    // After a read, the disk can take part in the next quorum read from memory.
    try await ask("HEAD", target)
    try await script(target)
    try await ask("DELETE", target)
  }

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
