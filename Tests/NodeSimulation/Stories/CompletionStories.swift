import KVCore
import SimulationSupport

extension Story {
  /// The completion of an upload survives the faults of owners that are composing its value. The first three hosts own
  /// every key, and in most stories the client uses a fourth.
  static let ofCompletions = [
    Story("completion-owner-killed", relayCount: 1) { world in
      for victim in 0..<3 { try await world.completeBothKinds(during: .kill, of: victim) }
    },
    Story("completion-owner-stalls", relayCount: 1) { try await $0.completeBothKinds(during: .stall, of: 2) },
    Story("completion-owner-fails", with: [.disks], relayCount: 1) { world in
      for victim in 0..<3 {
        try await world.completeBothKinds(during: world.driver.draw { $0.pick(SlowTransfer.Fault.drawn) }, of: victim)
      }
    },
    Story("completion-own-directory-fails") { try await $0.withBothKindsOfUpload($0.completeWithoutDataDirectory) },
    Story("completion-own-disk-hangs", with: [.disks]) { world in
      for host in 0..<3 {
        try await world.withBothKindsOfUpload(through: host) { try await world.complete($0, whileDisksHangOn: host) }
      }
    },
    Story("completion-no-owner-composes", relayCount: 1) { world in
      try await world.withBothKindsOfUpload(through: NodeWorld.completingHost, world.completeAfterBrokenConnections)
    },
  ]
}

extension NodeWorld {
  fileprivate static let completingHost = 3
  /// The completion must end during a fault of this length, because the fault might never end.
  private static let faultSeconds = 25.0

  fileprivate func completeBothKinds(during fault: SlowTransfer.Fault, of victim: Int) async throws {
    try await withBothKindsOfUpload(through: Self.completingHost) { upload in
      let disk = try await self.disk(of: upload.key, on: hosts[victim])
      let trap = holdCompositions()
      async let completed = (reply: upload.completion(), endSeconds: driver.seconds)
      try await awaitComposition(trap, by: Self.completingHost)
      let faultEndSeconds = driver.seconds + Self.faultSeconds
      async let faultEnded: Void = cause(fault, on: hosts[victim], disk, for: Self.faultSeconds)
      await pause(0.01)
      trap.release()
      try await faultEnded
      let (reply, endSeconds) = await completed
      guard endSeconds < faultEndSeconds else { throw Violation("a completion waits for an owner after a \(fault)") }
      try await check(upload, reply)
    }
    _ = try await awaitRest()
  }

  fileprivate func completeAfterBrokenConnections(_ upload: ReadyUpload) async throws {
    let trap = holdCompositions()
    async let reply = upload.completion()
    try await awaitComposition(trap, by: Self.completingHost)
    trap.lose()
    try await check(upload, reply)
  }

  /// Each restart of node2 raises its ballot counter. node1 cannot record such counters, and so runs out of its own.
  fileprivate func completeWithoutDataDirectory(_ upload: ReadyUpload) async throws {
    async let faultEnded: Void = cause(.failingDisk, on: hosts[0], hosts[0].dataDisk, for: Self.faultSeconds)
    for _ in 0..<3 {
      try await cause(.restart, on: hosts[1], hosts[1].dataDisk, for: 2)
      try await reach("a write succeeds") { await client.send("PUT", "other", [], [1], to: 1).outcome == .done }
    }
    try await ask("DELETE", "other", at: 1)
    let reply = await upload.completion()
    try await faultEnded
    try await check(upload, reply)
  }

  /// The restarts raise another host's ballot counter. The hanging disk cannot record such a counter, and so can issue
  /// neither a ballot nor an ID for the writes of the upload's record.
  fileprivate func complete(_ upload: ReadyUpload, whileDisksHangOn host: Int) async throws {
    let other = hosts[(host + 1) % 3]
    for _ in 0..<2 { try await cause(.restart, on: other, other.dataDisk, for: 2) }
    let faultEndSeconds = driver.seconds + Self.faultSeconds
    async let faultEnded: Void = hosts[host].hangStoringDisks(for: Self.faultSeconds)
    let reply = await upload.completion()
    guard driver.seconds < faultEndSeconds else { throw Violation("a completion waits for a disk of its host") }
    await faultEnded
    try await check(upload, reply)
  }

  private func check(_ upload: ReadyUpload, _ reply: Reply) async throws {
    guard reply.outcome == .done else { throw Violation("a completion fails: \(reply.status ?? 0) \(reply.text)") }
    let stored = try await ask("GET", upload.key, at: 1).body
    guard stored == Values.bytes(of: ReadyUpload.value) else { throw Violation("a completion has stored wrong bytes") }
    try await ask("DELETE", upload.key, at: 1)
  }
}
