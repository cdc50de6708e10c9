import KVCore
import KVFollow
import KVHTTP
import SimulationSupport

extension Story {
  /// A second site works only on what has changed, misses no change, and removes only what it has kept for long enough.
  static let ofSecondSites = [
    Story("site-notes", with: [.readme]) { try await $0.followByNotes() },
    Story("site-keeps", with: [.readme]) { try await $0.outlastThief() },
    Story("site-outlasts-versioning") { try await $0.outlastLossOfVersioning() },
    Story("site-pauses") { try await $0.pauseAfterRestores() },
    Story("site-identity", with: [.readme]) { try await $0.reportRestore() },
    Story("temporary-keep") { try await $0.keepTemporarily() },
    Story("site-reports", with: [.readme]) { try await $0.reportProgress() },
    Story("slot-digests", with: [.readme]) { try await $0.listSlotsWithoutHosts() },
  ]
}

extension NodeWorld {
  /// Until a pass has nothing to do. Then the key must be like the first site's.
  private func settle(_ follower: SimulatedFollower, _ key: String) async throws {
    guard try await comesTrue(withinSeconds: 30, { try await complete(follower) == 0 }) else {
      throw Violation("a follower works although nothing changes")
    }
    try await judgeSiteKey(key)
  }

  /// A tag changes. Then the first site is restored to what a listing had shown, and this cluster to what it had before.
  fileprivate func followByNotes() async throws {
    try await beginSecondSite()
    var follower = followers[0]
    let key = "\(follower.prefix)a"
    firstSite.write(key)
    try await settle(follower, key)
    firstSite.relabel(key)
    try await settle(follower, key)
    let (backup, promised) = (await backUp(withSystem: false), promisedValues.withLock { $0 })
    firstSite.write(key)
    let listed = firstSite.histories
    firstSite.afterNextListing { [firstSite] in firstSite.write(key) }
    try await complete(follower)
    try reach("the first site has changed amid a visit", if: firstSite.histories != listed)
    firstSite.histories = listed
    try await settle(follower, key)
    try await restore(backup)
    promisedValues.withLock { $0 = promised }
    follower.restart(with: follower.savedNotes)
    try await settle(follower, key)
  }

  /// The first site loses a key with all its versions, and an old version of another.
  fileprivate func outlastThief() async throws {
    try await enableLocks()
    try await beginSecondSite(keepSeconds: 30)
    var follower = followers[1]
    follower.keepSeconds = 30
    let (stolen, steady) = ("\(follower.prefix)a", "\(follower.prefix)b")
    for key in [stolen, stolen, steady, steady, steady] { firstSite.write(key) }
    try await settle(follower, stolen)
    let oldest = try required(await importedVersions(of: stolen).last)
    guard await client.send("DELETE", "\(stolen)?version=\(oldest.id)", to: 0).status == 403 else {
      throw Violation("a client has removed a version beside a follower")
    }
    await pause(35)
    firstSite.histories = [steady: Array(firstSite.history(of: steady).dropFirst())]
    try await expectVersions([stolen: 3, steady: 3], after: 5, follower, "a second site has removed a version early")
    follower.isHolding = true
    try await expectVersions(
      [stolen: 3, steady: 3], after: 40, follower, "a follower that holds has removed a version")
    follower.isHolding = false
    follower.restart(with: [])
    try await expectVersions(
      [stolen: 0, steady: 2], after: 10, follower, "a second site has other old versions than the first")
    firstSite.write(steady, isDeletion: true)
    try await expectVersions([steady: 3], after: 40, follower, "a second site has other old versions than the first")
    firstSite.hidesKeys = true
    try await expectVersions([steady: 3], after: 40, follower, "a listing without a key has removed its versions")
    firstSite.hidesKeys = false
    firstSite.write(stolen)
    try await settle(follower, steady)
    firstSite.histories[stolen] = []
    try await expectVersions([stolen: 0], after: 40, follower, "a version stays although its time is over")
    try reach("all has gone in its time", if: true)
  }

  /// The first site's bucket is deleted, and created again without versioning. The keep time of its old versions would
  /// be over if it counted from their replacement.
  fileprivate func outlastLossOfVersioning() async throws {
    try await setVersioning("Enabled")
    try await beginSecondSite(keepSeconds: 30)
    var follower = followers[1]
    follower.keepSeconds = 30
    let key = "\(follower.prefix)a"
    for _ in 0..<2 { firstSite.write(key) }
    try await settle(follower, key)
    await pause(35)
    firstSite.recreateWithoutVersioning()
    firstSite.write(key)
    follower = follower.withoutVersioning()
    try await expectVersions([key: 3], after: 20, follower, "a second site has removed a version early")
    try await expectVersions([key: 1], after: 25, follower, "a version stays although its time is over")
    try reach("the lost versions have gone in their time", if: true)
  }

  /// The first site goes back to a backup that lacks a value, a key or a tag, and at last is replaced by another
  /// cluster. Each time that happens in a pass, after the follower has checked the identity.
  fileprivate func pauseAfterRestores() async throws {
    try await beginSecondSite()
    var follower = followers[0]
    follower.acceptSource()
    let (old, new) = ("\(follower.prefix)a", "\(follower.prefix)b")
    firstSite.write(old)
    try await settle(follower, old)
    let cases: [(key: String, changesTag: Bool, cluster: String?)] = [
      (old, false, nil), (new, false, nil), (old, true, nil), (old, false, "other"),
    ]
    for (key, changesTag, cluster) in cases {
      let backup = firstSite.histories
      if changesTag { firstSite.relabel(key) } else { firstSite.write(key) }
      try await settle(follower, key)
      let later = try await currentProperties(of: key)
      firstSite.afterNextIdentityCheck { [firstSite] in firstSite.restore(backup, as: cluster) }
      let results = [await follower.pass(), await follower.pass()]
      guard try await currentProperties(of: key) == later else {
        throw Violation("a second site has gone back in time with its source")
      }
      guard results == [nil, nil] else { throw Violation("a paused follower calls its site complete") }
      try reach("the first site is restored during a pass", if: firstSite.histories == backup)
      follower.acceptSource()
      try await settle(follower, key)
    }
  }

  /// Returns the S3 ETag and the tags of the key's value; nil if it has none.
  private func currentProperties(of key: String) async throws -> String? {
    try await ask("HEAD", key, on: [200, 404]).fields[ValueFields.s3Name]
  }

  /// This cluster is a first site. It is restarted, restored, and restarted again.
  fileprivate func reportRestore() async throws {
    let backup = await backUp(withSystem: false)
    let before = try await identity(at: 0)
    try await restartAll()
    guard try await breaks(after: before) == [nil, nil, nil] else { throw Violation("a restart counts as a restore") }
    try await restore(backup)
    let isRestore = { (change: SiteIdentity.Break?) in change != nil && change != .otherCluster }
    guard try await breaks(after: before).allSatisfy(isRestore) else {
      throw Violation("a cluster does not report its restore")
    }
    await pause(20)
    try await ask("PUT", "?rules&resume")
    let accepted = try await identity(at: 0)
    try await restartAll()
    guard try await breaks(after: before).allSatisfy(isRestore) else {
      throw Violation("a cluster has forgotten its restore")
    }
    guard try await breaks(after: accepted) == [nil, nil, nil] else {
      throw Violation("an accepted restore pauses a follower again")
    }
    try reach("the restore is accepted", if: true)
  }

  private func restartAll() async throws {
    await pause(5)
    for host in hosts { host.kill() }
    try await startAll()
  }

  /// Returns what a follower that has accepted the identity concludes from the response of each host.
  private func breaks(after accepted: SiteIdentity) async throws -> [SiteIdentity.Break?] {
    var found: [SiteIdentity.Break?] = []
    for host in hosts.prefix(3) { found.append(accepted.breakOfHistory(in: try await identity(at: host.index))) }
    return found
  }

  private func identity(at host: Int) async throws -> SiteIdentity {
    try await eventually(pauseSeconds: 0.2) {
      let reply = await client.send("GET", "\(Keys.bucket)?\(SiteRequest.parameter)", [SimulatedClient.s3], to: host)
      guard reply.status == 200 else { throw Unsettled("a host does not describe its site") }
      let object = try FlatJSONObject(parsing: reply.body)
      let time = { (name: String) in object.string(name).flatMap { HTTPDate.milliseconds(iso8601: $0) } }
      return SiteIdentity(
        cluster: try required(object.string("cluster")), seenAtMilliseconds: try required(time("now")),
        restoredAtMilliseconds: time("restored"))
    }
  }

  /// An import replaces a value under a temporary keep rule, and ends. Then a client replaces values.
  fileprivate func keepTemporarily() async throws {
    let prefix = Self.importedPrefixes[0]
    let (held, new) = ("\(prefix)held", "\(prefix)new")
    try await setFollowing(true)
    try await ask("PUT", "?rules&prefix=\(prefix)&temporary-keep=120s")
    for _ in 0..<2 {
      source.write(held)
      try await importKey(held)
    }
    let (replacedAt, oldest) = (driver.seconds, try required(await importedVersions(of: held).last).id)
    try await reach("the open rule keeps a version", if: importedVersions(of: held).count == 2)
    try await setFollowing(false)
    guard try await ask("GET", "?rules").text.contains("\"closed\"") else {
      throw Violation("a temporary keep rule stays open after its import")
    }
    await pause(15)
    for key in [new, new, held] { try await ask("PUT", key, [1]) }
    guard try await importedVersions(of: new).count == 1, try await importedVersions(of: held).count <= 2 else {
      throw Violation("a closed keep rule has taken a new version")
    }
    await pause(replacedAt + 110 - driver.seconds)
    guard try await importedVersions(of: held).last?.id == oldest else {
      throw Violation("a closed keep rule has released a version early")
    }
    let hasEnded = try await comesTrue(withinSeconds: 150, pauseSeconds: 3) {
      let count = try await importedVersions(of: held).count
      return try await !ask("GET", "?rules").text.contains("temporary-keep") && count == 1
    }
    guard hasEnded else { throw Violation("a closed keep rule, or its version, stays after its time") }
  }

  private func expectVersions(
    _ counts: [String: Int], after seconds: Double, _ follower: SimulatedFollower, _ complaint: String
  ) async throws {
    let end = driver.seconds + seconds
    while driver.seconds < end {
      _ = await follower.pass()
      await pause(2)
    }
    for (key, count) in counts.sorted(by: <) where try await importedVersions(of: key).count != count {
      throw Violation(complaint)
    }
  }

  /// All hosts tell the follower's time, and never one that was proven for other contents or another rule.
  fileprivate func reportProgress() async throws {
    let prefix = followers[0].prefix
    let rule = "?rules&prefix=\(prefix)&keep=1d&second-site=http://first:7776"
    try await insist("PUT", rule, at: hosts[0])
    let (since, backup) = (try await sinceMilliseconds(of: prefix), await backUp(withSystem: false))
    try await report(since: since, complete: since + 1, of: prefix, on: [200])
    try await report(since: since, complete: nil, of: prefix, on: [200])
    try await expectComplete(true, "a host does not tell up to when the site is complete")
    await pause(Double(SecondSite.failureSecondsMax) + 5)
    guard await reportsProblem(.followerBehind) else { throw Violation("no status reports a silent follower") }
    try await restore(backup)
    try await report(since: since, complete: nil, of: prefix, on: [200])
    try await expectComplete(false, "a restored site is called complete")
    try await report(since: since, complete: since + 1, of: prefix, on: [200])
    try await insist("DELETE", "?rules&prefix=\(prefix)&kind=follow", at: hosts[0])
    try await insist("PUT", rule, at: hosts[0])
    try await expectComplete(false, "a site is called complete by the report of an earlier rule")
    guard try await report(since: since, complete: since + 1, of: prefix, on: [200, 409]).status == 409 else {
      throw Violation("the follower of an earlier rule replaces a report")
    }
    try reach("a report is refused", if: true)
  }

  private func sinceMilliseconds(of prefix: String) async throws -> Int64 {
    let time = try await ask("GET", "?rules").text.split(separator: "\"since\":\"").last?.prefix { $0 != "\"" }
    return try required(HTTPDate.milliseconds(iso8601: String(time ?? "")))
  }

  @discardableResult
  private func report(since: Int64, complete: Int64?, of prefix: String, on statuses: Set<Int>) async throws -> Reply {
    var report = FollowerReport(sinceMilliseconds: since)
    report.completeUpToMilliseconds = complete
    return try await insist(
      "PUT", "?rules&follower=\(prefix)&report=\(Hexadecimal.digits(report.bytes))", at: hosts[0], on: statuses)
  }

  private func expectComplete(_ isComplete: Bool, _ complaint: String) async throws {
    await pause(12)
    for host in hosts.prefix(3) {
      let status = try required(await client.status(of: host.index))
      guard status.followedPrefixesText != nil, (status.completeUpToMilliseconds != nil) == isComplete else {
        throw Violation(complaint)
      }
    }
  }

  /// This cluster as a first site. Each host in turn misses a write, and is asked as soon as it is back.
  fileprivate func listSlotsWithoutHosts() async throws {
    let key = try Key("\(Keys.bucket)/listed".utf8)
    let all = SlotsRequest(prefix: Array("\(Keys.bucket)/".utf8))
    let one = SlotsRequest(prefix: all.prefix, group: key.slot.group, slotIndices: [key.slot.indexInGroup])
    for (number, host) in zip(1..., hosts.prefix(3)) {
      let other = hosts[number % 3]
      host.kill()
      let before = try await slots(all, at: other)
      try await insist("PUT", "\(key)", Values.bytes(of: number), at: other)
      guard try await slots(all, at: other).groupDigests[key.slot.group] != before.groupDigests[key.slot.group] else {
        throw Violation("a write has changed no digest")
      }
      other.kill()
      guard await client.asRoot.slots(one, at: (number + 1) % 3) == nil else {
        throw Violation("a minority tells digests")
      }
      try await host.start()
      let listed = try await slots(one, at: hosts[(number + 1) % 3]).listings[0].first { $0.key == key.bytes }
      guard let listed,
        listed.versions.map({ $0.first?.listed.value.checksum?.entityTag == Values.tag(of: number) }) ?? true
      else {
        throw Violation("a slot is listed without an acknowledged write")
      }
      try await startAll()
      try await eventually { try await settledStatuses() }
    }
    try reach("each host has missed a write", if: true)
  }

  private func slots(_ request: SlotsRequest, at host: SimulatedHost) async throws -> SlotsResponse {
    try await eventually(pauseSeconds: 0.02) {
      guard let answer = await client.slots(request, at: host.index) else {
        throw Unsettled("the slots cannot be listed")
      }
      return answer
    }
  }
}
