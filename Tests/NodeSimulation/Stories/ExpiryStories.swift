import KVCluster
import KVCore
import SimulationSupport

extension Story {
  /// Expiry misses nothing, rests while nothing is due, and shows when it fails.
  static let ofExpiry = [
    Story("late-tag", with: [.disks]) { try await $0.tagOverdueObject() },
    Story("long-history") { try await $0.expireBesideLongHistory() },
    Story("failing-expiry", with: [.disks]) { try await $0.failToExpire() },
    Story("rule-for-uploads") { try await $0.outliveUploadExpiry() },
  ]
}

extension NodeWorld {
  private func setLifecycle(_ rule: String) async throws {
    try await insistOnS3(
      "\(Keys.bucket)?lifecycle",
      "<LifecycleConfiguration><Rule><Status>Enabled</Status>\(rule)</Rule></LifecycleConfiguration>")
  }

  private func isGone(_ key: String) async -> Bool { await client.send("HEAD", key, to: 0).status == 404 }

  /// Objects without the rule's tag cost nothing once they were read, and one that gets the tag goes.
  fileprivate func tagOverdueObject() async throws {
    let keys = (0..<12).map { "\(Keys.bucket)/\($0)" }
    for key in keys { try await ask("PUT", key, [1]) }
    try await setLifecycle(
      "<Filter><Tag><Key>0</Key><Value>any</Value></Tag></Filter><Expiration><Days>1</Days></Expiration>")
    await pause(15)
    let subjects = try Set(keys.map { try Key($0.utf8).bytes })
    let trap = network.hold { message in subjects.contains { message.firstRange(of: $0) != nil } }
    trap.release()
    await pause(15)
    network.disarm()
    guard trap.sender == nil else { throw Violation("expiry reads objects again that have not changed") }
    try await insistOnS3("\(keys[0])?tagging", Workload.tagging(1))
    guard await comesTrue(withinSeconds: 20, { await isGone(keys[0]) }) else {
      throw Violation("a tagged object does not expire")
    }
    try reach("the others stay", if: await !isGone(keys[1]))
  }

  fileprivate func expireBesideLongHistory() async throws {
    await calmNetwork()
    try await ask("PUT", "\(Self.keepRule)&keep=7d")
    try await ask("PUT", "?rules&prefix=tmp/&expire=1s")
    for _ in 0..<48 { try await ask("PUT", "docs/state", [1]) }
    for host in hosts { host.slowSeconds = 0.1 }
    try await ask("PUT", "\(Self.keepRule)&keep=1s")
    try await reach("the removal has begun") { try await oldVersions().count < 47 }
    try await ask("PUT", "tmp/a", [1])
    try await reach("the value has expired") { await isGone("tmp/a") }
    guard try await !oldVersions().isEmpty else { throw Violation("a long history holds up other expiry") }
    for host in hosts { host.slowSeconds = 0 }
    try await reach("the history is gone") { try await oldVersions().isEmpty }
  }

  /// First a key is too long to be kept as a version. Then one host alone is up.
  fileprivate func failToExpire() async throws {
    let long = "docs/" + String(repeating: "x", count: 990)
    try await ask("PUT", long, [1])
    try await ask("PUT", "\(Self.keepRule)&keep=7d")
    try await ask("PUT", "?rules&prefix=docs/x&expire=1s")
    try await showFailingExpiry { try await ask("DELETE", Self.keepRule) }
    try await reach("the value has expired") { await isGone(long) }
    try await ask("PUT", "?rules&prefix=tmp/&expire=20s")
    try await ask("PUT", "tmp/a", [1])
    await pause(2)
    for host in hosts.dropFirst() { host.kill() }
    try await showFailingExpiry { try await startAll() }
    try await reach("the other value has expired") { await isGone("tmp/a") }
  }

  private func showFailingExpiry(until mend: () async throws -> Void) async throws {
    let patienceSeconds = StallDetector.threshold / .seconds(1)
    await pause(patienceSeconds - 30)
    guard await !reportsProblem(.expiryFailing) else { throw Violation("a short failure of expiry is a problem") }
    guard await comesTrue(withinSeconds: 120, pauseSeconds: 5, { await reportsProblem(.expiryFailing) }) else {
      throw Violation("no status reports that expiry fails")
    }
    try await mend()
    guard await comesTrue(withinSeconds: 120, pauseSeconds: 5, { await !reportsProblem(.expiryFailing) }) else {
      throw Violation("a status reports a failure of expiry that is over")
    }
  }

  /// A rule gives an upload four times as long as `UploadExpiry=`.
  fileprivate func outliveUploadExpiry() async throws {
    let days = 4 * Int(Setting.uploadExpirySeconds) / Geometry.lifecycleDaySeconds
    try await setLifecycle(
      "<Filter/><AbortIncompleteMultipartUpload><DaysAfterInitiation>\(days)</DaysAfterInitiation></AbortIncompleteMultipartUpload>"
    )
    let (key, s3) = ("\(Keys.bucket)/large", [SimulatedClient.s3])
    let id = try required(await client.send("POST", "\(key)?uploads", s3, to: 0).element("UploadId"))
    await pause(3 * Setting.uploadExpirySeconds)
    guard await client.send("GET", "\(key)?uploadId=\(id)", s3, to: 0).status == 200 else {
      throw Violation("an upload has expired before its rule's time")
    }
    try await reach("the rule has ended it") {
      await client.send("GET", "\(key)?uploadId=\(id)", s3, to: 0).status == 404
    }
  }
}
