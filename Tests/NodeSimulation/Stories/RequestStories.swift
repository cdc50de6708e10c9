import KVCore
import KVLinux
import SimulationSupport

extension Story {
  /// Requests get true answers beside hosts that are down, hosts that store nothing, and other writers.
  static let ofRequests = [
    Story("completion-beside-absent-owner", with: [.oneCopy]) { try await $0.repeatCompletionWithoutOwner() },
    Story("pending-keep-rule") { try await $0.repeatPendingRule() },
    Story("versions-through-relay", with: [.readme], relayCount: 1) { try await $0.changeVersionsThroughRelay() },
    Story("versions-listed-beside-writes") { try await $0.listVersionsBesideWrites() },
  ]
}

extension NodeWorld {
  /// The record of each upload is gone. Whichever host is down, no repetition may be told that its upload never was.
  fileprivate func repeatCompletionWithoutOwner() async throws {
    let s3 = [SimulatedClient.s3]
    var completions: [(key: String, target: String, document: [UInt8])] = []
    for key in (0..<6).map({ "\(Keys.bucket)/\($0)" }) {
      let target =
        "\(key)?uploadId=\(try required(await client.send("POST", "\(key)?uploads", s3, to: 0).element("UploadId")))"
      let document = try required(await workload.sendParts(of: 1, to: target))
      try reach("an upload is completed", if: await client.send("POST", target, s3, document, to: 0).outcome == .done)
      completions.append((key, target, document))
    }
    var codes: Set<String?> = []
    for host in hosts.dropFirst() {
      host.kill()
      for (_, target, document) in completions {
        codes.insert(await client.send("POST", target, s3, document, to: 0).element("Code"))
      }
      try await host.start()
      try await eventually { try await settledStatuses() }
    }
    guard !codes.contains("NoSuchUpload") else {
      throw Violation("a repeated completion is told that its upload is not there")
    }
    try reach("an owner was missed", if: codes.contains("ServiceUnavailable"))
  }

  /// A host dies between being asked and being told of a new rule. Only a rule that all hosts have had can be repeated without it.
  fileprivate func repeatPendingRule() async throws {
    await calmNetwork()
    try await ask("PUT", "?rules&prefix=old/&keep=7d")
    let trap = network.hold { $0.firstRange(of: "docs/".utf8) != nil }
    async let first = client.send("PUT", "\(Self.keepRule)&keep=7d", to: 0)
    try await reach("the rule is on its way", pauseSeconds: 0.01) { trap.sender != nil }
    hosts[2].kill()
    trap.release()
    try reach("it has not reached all", if: await first.status == 503)
    try reach("it is stored", if: try await ask("GET", "?rules").text.contains("docs/"))
    guard await client.send("PUT", "\(Self.keepRule)&keep=7d", to: 1).status == 503 else {
      throw Violation("a rule is acknowledged that a host has never had")
    }
    try await ask("PUT", "?rules&prefix=old/&keep=14d", at: 1)
    try await hosts[2].start()
    try await ask("PUT", "\(Self.keepRule)&keep=7d")
    hosts[2].kill()
    try await ask("PUT", "\(Self.keepRule)&keep=7d", at: 1)
  }

  fileprivate func changeVersionsThroughRelay() async throws {
    let (key, relay) = ("\(VersionedKey.bucket)/key", hosts.count - 1)
    try await insistOnS3(VersionedKey.bucket)
    try await insistOnS3("\(VersionedKey.bucket)?versioning", Self.versioning)
    try await insistOnS3(
      "\(VersionedKey.bucket)?object-lock",
      "<ObjectLockConfiguration><ObjectLockEnabled>Enabled</ObjectLockEnabled></ObjectLockConfiguration>")
    let old = try required(await ask("PUT", key, [1]).fields[VersionRecord.numberField])
    try await ask("PUT", key, [2])
    let hold = await client.putS3("\(key)?legal-hold", "<LegalHold><Status>ON</Status></LegalHold>", to: relay)
    guard hold.status == 200, await client.send("DELETE", "\(key)?version=\(old)", to: relay).status == 204 else {
      throw Violation("a host with weight 0 does not lock or remove a version")
    }
    try reach("the version is gone", if: await client.send("GET", "\(key)?version=\(old)", to: 0).status == 404)
  }

  /// The key is written twice between the listing of the values and that of the old versions.
  fileprivate func listVersionsBesideWrites() async throws {
    await calmNetwork()
    let key = "\(Keys.bucket)/key"
    try await insistOnS3("\(Keys.bucket)?versioning", Self.versioning)
    try await ask("PUT", key, [1])
    await pause(1)
    let trap = network.hold { $0.firstRange(of: "\(key)\t".utf8) != nil }
    async let listing = client.send("GET", "\(Keys.bucket)?versions", [SimulatedClient.s3], to: 1)
    try await reach("the values are listed", pauseSeconds: 0.05) { trap.sender != nil }
    await pause(0.2)
    network.disarm()
    for _ in 0..<2 { try await ask("PUT", key, [1]) }
    trap.release()
    guard await listing.element("IsLatest") == "true" else {
      throw Violation("a listing has a version above the latest")
    }
  }
}
