import KVCore
import KVFollow
import SimulationSupport

extension Story {
  /// An import brings each version as it was, beside no other writer, and destroys nothing that the source has or a client has written.
  static let ofImports = [
    Story("imported-versions", with: [.readme]) { try await $0.importVersions() },
    Story("import-fence", with: [.readme]) { try await $0.writeBesideFollower() },
    Story("later-import", with: [.readme]) { try await $0.importAgain() },
    Story("import-and-expiry") { try await $0.importOverdueValues() },
    Story("import-refusals") { try await $0.importAroundRefusals() },
    Story("import-witness") { try await $0.importWithSecondWitness() },
  ]
}

extension NodeWorld {
  private static let plain = "\(importedPrefixes[0])key"
  private static let versioned = "\(importedPrefixes[1])key"

  func setVersioning(_ status: String) async throws {
    try await insistOnS3(VersionedKey.bucket)
    try await insistOnS3("\(VersionedKey.bucket)?versioning", Self.versioning.replacing("Enabled", with: status))
  }

  /// Enables versioning and Object Lock, which the copy of every third value of the model needs.
  func enableLocks() async throws {
    try await setVersioning("Enabled")
    try await insistOnS3(
      "\(VersionedKey.bucket)?object-lock",
      "<ObjectLockConfiguration><ObjectLockEnabled>Enabled</ObjectLockEnabled></ObjectLockConfiguration>")
  }

  private func importAndJudge(_ key: String) async throws {
    try await importKey(key)
    try await judgeImported(key)
  }

  /// First while versioning is suspended, and then below a default retention. The answers to two writes are lost.
  fileprivate func importVersions() async throws {
    try await setVersioning("Suspended")
    try await setFollowing(true)
    source.write(Self.versioned, isNull: true)
    source.write(Self.versioned)
    try await importAndJudge(Self.versioned)
    try await setVersioning("Enabled")
    let second = [
      "\(SourceMetadata.field): time=1&null",
      "\(VersioningOptions.expectedField): \(try await importedVersions(of: Self.versioned)[0].id)",
    ]
    try reach("a second null is stated", if: await client.send("PUT", Self.versioned, second, to: 0).outcome == .done)
    guard try await importedVersions(of: Self.versioned).count == 3 else {
      throw Violation("a follower has destroyed the version null")
    }
    try await insistOnS3(
      "\(VersionedKey.bucket)?object-lock",
      "<ObjectLockConfiguration><ObjectLockEnabled>Enabled</ObjectLockEnabled><Rule><DefaultRetention>"
        + "<Mode>COMPLIANCE</Mode><Days>1</Days></DefaultRetention></Rule></ObjectLockConfiguration>")
    for (key, isDeletion) in [("\(Self.versioned)-marker", true), ("\(Self.versioned)-value", false)] {
      for _ in 0..<(isDeletion ? 1 : 3) { source.write(key, isDeletion: isDeletion) }
      let stale = try await keyImport(of: key).histories()
      try await importAndJudge(key)
      _ = try await keyImport(of: key).run(listed: stale)
      try await judgeImported(key)
    }
    try reach("a lock is imported", if: source.history(of: "\(Self.versioned)-value").contains { !$0.lock.isEmpty })
  }

  fileprivate func writeBesideFollower() async throws {
    let (key, rule) = ("\(Keys.bucket)/imported", "?rules&prefix=\(Keys.bucket)/")
    hosts[2].kill()
    guard await client.send("PUT", "\(rule)&follow=http://minio:9000", to: 0).status == 503 else {
      throw Violation("a prefix follows although a host does not know it")
    }
    try await startAll()
    try await insist("PUT", "\(rule)&follow=http://minio:9000", at: hosts[0])
    let (original, s3) = (["\(SourceMetadata.field): time=1"], [SimulatedClient.s3])
    try reach("the follower writes", if: await client.send("PUT", key, original, [1], to: 1).outcome == .done)
    let deletion = Array("<Delete><Object><Key>imported</Key></Object></Delete>".utf8)
    let replies = [
      await client.send("PUT", key, to: 1), await client.send("DELETE", key, s3, to: 1),
      await client.asRoot.send("PUT", key, original, to: 1),
      await client.send("POST", "\(Keys.bucket)?delete", s3, deletion, to: 1),
    ]
    if replies.contains(where: { $0.outcome == .done }) { throw Violation("a client has written beside a follower") }
    guard await reportsProblem(.following) else { throw Violation("no status reports that clients cannot write") }
    try await createOnAll("former", Grants([Grant([.write, .manage])]), at: hosts[0])
    let former = client.using("former")
    try reach(
      "another key follows", if: await former.send("PUT", "\(rule)&follow=http://minio:9000", to: 0).status == 200)
    try await insist("DELETE", "?tokens&name=former", at: hosts[0])
    try await createOnAll("former", Grants([Grant([.write])]), at: hosts[0])
    guard await former.send("PUT", key, original, to: 1).status == 403 else {
      throw Violation("a follower needs no manage")
    }
    try await insist("DELETE", "\(rule)&kind=follow", at: hosts[0])
    guard await client.send("PUT", key, original, to: 1).status == 409 else {
      throw Violation("a follower writes after its rule has ended")
    }
    try reach("clients write at once", if: await client.send("DELETE", key, to: 2).outcome == .done)
  }

  /// A listing lacks a key. Then clients write: a value, a marker, and a copy of an imported value with all its fields.
  fileprivate func importAgain() async throws {
    try await setVersioning("Enabled")
    try await setFollowing(true)
    let (copy, gone) = ("\(Self.plain)-copy", "\(Self.plain)-gone")
    for key in [Self.versioned, Self.plain, gone] {
      source.write(key)
      try await importKey(key)
    }
    source.hidesKeys = true
    guard try await importKey(Self.plain) == .blocked(.unlisted) else {
      throw Violation("an import has deleted a key that its source has")
    }
    source.hidesKeys = false
    try await setFollowing(false)
    let fields = try required(await insist("HEAD", Self.plain, at: hosts[0]).fields[ValueFields.s3Name])
    try reach(
      "a client copies",
      if: await client.send("PUT", copy, ["\(ValueFields.s3Name): \(fields)"], to: 0).outcome == .done)
    try await insist("PUT", Self.plain, [1], at: hosts[0])
    try await insist("DELETE", Self.versioned, at: hosts[0])
    try await setFollowing(true)
    for (key, outcome) in [(copy, KeyOutcome.onlyHere), (Self.plain, .writtenHere), (Self.versioned, .writtenHere)] {
      guard try await importKey(key) == outcome else {
        throw Violation("an import has replaced what a client has written")
      }
    }
    source.write(gone, isDeletion: true)
    try await importAndJudge(gone)
  }

  /// All that comes is overdue, and goes only after the import.
  fileprivate func importOverdueValues() async throws {
    let kept = "\(Self.importedPrefixes[0])kept"
    try await setVersioning("Enabled")
    try await insistOnS3(
      "\(VersionedKey.bucket)?lifecycle",
      "<LifecycleConfiguration><Rule><Status>Enabled</Status><Filter/><NoncurrentVersionExpiration>"
        + "<NoncurrentDays>1</NoncurrentDays></NoncurrentVersionExpiration></Rule></LifecycleConfiguration>")
    try await ask("PUT", "?rules&prefix=\(Self.plain)&expire=2s")
    try await ask("PUT", "?rules&prefix=\(kept)&keep=1d")
    try await setFollowing(true)
    for _ in 0..<2 {
      source.write(kept)
      try await importKey(kept)
    }
    source.write(Self.plain)
    for key in [Self.versioned, Self.versioned] { source.write(key) }
    for key in [Self.versioned, Self.plain] { try await importKey(key) }
    await pause(20)
    for key in [Self.versioned, Self.plain] { try await judgeImported(key) }
    try await setFollowing(false)
    let hasExpired = try await comesTrue(withinSeconds: 60) {
      try await [importedVersions(of: Self.versioned).count, importedVersions(of: Self.plain).count] == [1, 0]
    }
    guard hasExpired else { throw Violation("what is overdue does not expire after an import") }
    await pause(10)
    guard try await importedVersions(of: kept).count == 2 else {
      throw Violation("a keep rule counts from the source's time")
    }
    try reach("it has expired", if: hasExpired)
  }

  /// The source refuses an old version for good. Later, the download of another version times out for a while.
  fileprivate func importAroundRefusals() async throws {
    try await enableLocks()
    try await setFollowing(true)
    let key = Self.versioned
    for isRefused in [false, true, false] { source.write(key, isRefused: isRefused) }
    let (refused, outcome) = (source.history(of: key)[1].listed.fingerprint, try await importKey(key))
    guard try await importedVersions(of: key).count == 2 else {
      throw Violation("a refused version blocks a newer one")
    }
    guard outcome.refusedVersion?.fingerprint == refused else {
      throw Violation("an import does not name a refused version")
    }
    // The first repetition has nothing to copy, and the second has a new version.
    for hasNewVersion in [false, true] {
      if hasNewVersion { source.write(key) }
      guard try await importKey(key).refusedVersion?.fingerprint == refused else {
        throw Violation("a later import does not name a refused version again")
      }
      try await judgeImported(key)
    }
    source.write(key)
    source.failingValue = source.history(of: key).last?.value
    source.write(key)
    let hasFailed = await (try? keyImport(of: key).run()) == nil
    source.failingValue = nil
    try await importAndJudge(key)
    try reach("a download has timed out", if: hasFailed)
  }

  /// The listing of versions omits a key. Then another key is written twice between its two listings.
  fileprivate func importWithSecondWitness() async throws {
    try await enableLocks()
    try await setFollowing(true)
    let (key, omitted) = (Self.versioned, "\(Self.versioned)-omitted")
    source.omittedKeys = [omitted]
    for count in 1...2 {
      source.write(omitted)
      try await importKey(omitted)
      guard try await importedVersions(of: omitted).count == count else {
        throw Violation("an import has missed a value that the plain listing shows")
      }
    }
    source.omittedKeys = []
    try await importAndJudge(omitted)
    source.write(key)
    source.afterNextListing { [source] in for _ in 0..<2 { source.write(key) } }
    try await importAndJudge(key)
    try reach("a key is written between its listings", if: source.history(of: key).count == 3)
  }
}
