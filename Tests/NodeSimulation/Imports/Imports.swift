import KVCore
import KVFollow
import SimulationSupport

/// What must hold for an import: two followers run the code of `kvctl follow` amid the faults, while the source changes and its listings
/// sometimes lack all keys.
extension NodeWorld {
  static let importedPrefixes = ["imported/", "\(VersionedKey.bucket)/imported/"]
  /// The source never deletes `steady` and `omitted`. It removes versions of `pruned` for good, refuses to deliver some
  /// versions of `refusing`, and shows `omitted` only in its plain listing.
  private static let importedKeys = (
    steady: "imported/steady", plain: "imported/plain", growing: "\(importedPrefixes[1])growing",
    pruned: "\(importedPrefixes[1])pruned", refusing: "\(importedPrefixes[1])refusing",
    omitted: "\(importedPrefixes[1])omitted"
  )
  private static let allImported = [
    importedKeys.steady, importedKeys.plain, importedKeys.growing, importedKeys.pruned, importedKeys.refusing,
    importedKeys.omitted,
  ]
  private static let sourceChangesMax = 12

  var sites: SimulatedSites {
    SimulatedSites(source: source, client: client) { [self] in
      driver.draw { $0.pick(administrator.members) }.index
    }
  }

  func keyImport(of key: String) -> KeyImport<SimulatedSites> {
    var sites = sites
    sites.listsVersions = ModelSource.isInVersionedBucket(key)
    return KeyImport(of: Array(key.utf8), sites)
  }

  func setFollowing(_ isOn: Bool) async throws {
    for prefix in Self.importedPrefixes {
      let rule = "?rules&prefix=\(prefix)&\(isOn ? "follow=http://minio:9000" : "kind=follow")"
      try await insist(isOn ? "PUT" : "DELETE", rule, at: administrator.members[0], on: isOn ? [200] : [200, 404])
    }
  }

  /// Works on a key until nothing fails.
  @discardableResult
  func importKey(_ key: String) async throws -> KeyOutcome {
    try await eventually(pauseSeconds: 1) {
      let outcome = try await keyImport(of: key).run()
      guard outcome != .changing, outcome != .blocked(.unreadable) else { throw Unsettled("\(key) cannot be imported") }
      return outcome
    }
  }

  func beginImport() async throws {
    try await setFollowing(true)
    source.omittedKeys = [Self.importedKeys.omitted]
    for key in Self.allImported { source.write(key) }
    try await importKey(Self.importedKeys.steady)
  }

  /// The source's clients, both followers, and another client of this cluster.
  var importActors: [@Sendable (Double) async throws -> Void] {
    setting.has(.imports) ? [changeSource, follow, follow, intrude] : []
  }

  private func changeSource(until endSeconds: Double) async throws {
    for _ in 0..<Self.sourceChangesMax where driver.seconds < endSeconds {
      await pause(driver.draw { $0.ticks(0...2) })
      let (key, choice) = driver.draw { ($0.pick(Self.allImported), $0.below(4)) }
      if choice == 0, key == Self.importedKeys.pruned {
        source.removeNewest(of: key)
      } else {
        let mayDelete = ![Self.importedKeys.steady, Self.importedKeys.omitted].contains(key)
        source.write(
          key, isDeletion: choice == 1 && mayDelete, isRefused: choice > 1 && key == Self.importedKeys.refusing)
      }
      source.hidesKeys = driver.draw { $0.chance(0.2) }
    }
    source.hidesKeys = false
  }

  private func follow(until endSeconds: Double) async throws {
    while driver.seconds < endSeconds {
      await pause(driver.draw { $0.ticks(0...1.2) })
      _ = try? await keyImport(of: driver.draw { $0.pick(Self.allImported) }).run()
    }
  }

  /// A host without access keys that has no copy of the rules yet serves clients before it has got one.
  private func intrude(until endSeconds: Double) async throws {
    let isFenced =
      setting.isLikeReadme || ![.restore, .emptyDisk, .members, .missesChanges].contains(where: setting.has)
    while driver.seconds < endSeconds {
      await pause(driver.draw { $0.ticks(0...2) })
      if await client.send("HEAD", Self.importedKeys.steady, to: sites.drawHost()).status == 404 {
        throw Violation("an import has deleted a key that its source has")
      }
      let (method, key) = driver.draw { ($0.pick(["PUT", "DELETE"]), $0.pick(Self.allImported)) }
      if isFenced, await client.send(method, key, to: sites.drawHost()).outcome == .done {
        throw Violation("a client has written beside a follower")
      }
    }
  }

  /// One more pass brings everything. Afterwards the keys are removed, as the other judges do not know them.
  func endImport() async throws {
    for key in Self.allImported {
      let outcome = try await importKey(key)
      try await judgeImported(key, mayHaveMore: [Self.importedKeys.pruned, Self.importedKeys.omitted].contains(key))
      guard (outcome.refusedVersion != nil) == source.history(of: key).contains(where: \.isRefused) else {
        throw Violation("an import does not name exactly the keys with a refused version")
      }
    }
    try await setFollowing(false)
    for key in Self.allImported { try await removeAllVersions(of: key) }
    driver.note("imports ended", "the import has ended")
  }

  func removeAllVersions(of key: String) async throws {
    for version in try await importedVersions(of: key).reversed() {
      try await insist("DELETE", "\(key)?version=\(version.id)", at: administrator.members[0], on: [204, 404])
    }
  }

  /// Newest first.
  func importedVersions(of key: String) async throws -> [ShownVersion] {
    try await eventually(pauseSeconds: 1) {
      guard let shown = try await client.versions(of: key, at: administrator.members[0].index) else {
        throw Unsettled("the versions of an imported key cannot be listed")
      }
      return shown
    }
  }

  /// Each version that the source lists and delivers is here once and in its place, with its time, bytes and lock.
  func judgeImported(_ key: String, mayHaveMore: Bool = false) async throws {
    let listed = source.history(of: key).suffix(source.omittedKeys.contains(key) ? 1 : .max)
    let (wanted, shown) = (listed.filter { !$0.isRefused }, try await importedVersions(of: key))
    let isCopy = { (copy: ShownVersion, version: ModelSource.Version) in
      copy.forFollower.fingerprint == version.listed.fingerprint && copy.entityTag == version.value.map(Values.tag)
        && copy.lockedUntilMilliseconds == version.lock.retention?.untilMilliseconds
    }
    driver.tell("the source of \(key) has \(wanted.map(\.listed.fingerprint))")
    driver.tell("the copy of \(key) has \(shown.reversed().map { ($0.id, $0.forFollower.fingerprint) })")
    var missing = wanted[...]
    for copy in shown.reversed() where missing.first.map({ isCopy(copy, $0) }) == true { missing = missing.dropFirst() }
    guard missing.isEmpty else {
      throw Violation("\(key) lacks a version of its source, or has it with another time or lock")
    }
    guard mayHaveMore || shown.count == wanted.count else {
      throw Violation("\(key) has a version that its source never had")
    }
    guard shown.first(where: \.isCurrent)?.entityTag == wanted.last?.value.map(Values.tag) else {
      throw Violation("\(key) has another value than its source")
    }
  }
}

extension KeyOutcome {
  /// The version that the outcome names as refused by the model of the source.
  var refusedVersion: SourceVersion? {
    if case .partial(_, let version, SimulatedSites.refusalReason) = self { version } else { nil }
  }
}
