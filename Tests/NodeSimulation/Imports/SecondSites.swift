import KVCore
import KVFollow
import SimulationSupport

/// What must hold for a second site amid the faults: what a pass calls complete is here, and stays whatever the first site does.
extension NodeWorld {
  private static let siteChangesMax = 10

  /// One for each prefix.
  var followers: [SimulatedFollower] {
    SimulatedFollower.listings.map {
      SimulatedFollower($0, SimulatedSites(source: firstSite, client: client, drawHost: sites.drawHost))
    }
  }

  private var siteKeys: [String] { followers.flatMap { ["\($0.prefix)a", "\($0.prefix)b"] } }

  func beginSecondSite(keepSeconds: Int = 30 * 86_400) async throws {
    for follower in followers {
      let rules = "?rules&prefix=\(follower.prefix)&keep=\(keepSeconds)s&second-site=http://first:7776"
      try await insist("PUT", rules, at: administrator.members[0], on: [200])
    }
  }

  /// The first site's clients, and two followers of each prefix.
  var siteActors: [@Sendable (Double) async throws -> Void] {
    guard setting.has(.secondSites) else { return [] }
    return [changeFirstSite]
      + (followers + followers).map { follower in { @Sendable end in try await self.keep(follower, until: end) } }
  }

  private func changeFirstSite(until endSeconds: Double) async throws {
    var backup = firstSite.histories
    for _ in 0..<Self.siteChangesMax where driver.seconds < endSeconds {
      let (key, choice) = driver.draw { ($0.pick(siteKeys), $0.below(10)) }
      switch choice {
      case 0: firstSite.removeNewest(of: key)
      case 1: firstSite.relabel(key)
      case 2: backup = firstSite.histories
      case 3: firstSite.histories = backup
      default: firstSite.write(key, isDeletion: choice == 4)
      }
      await pause(driver.draw { $0.ticks(0...2) })
    }
  }

  /// Now and then it starts again, with the notes of an earlier time.
  private func keep(_ first: SimulatedFollower, until endSeconds: Double) async throws {
    var (follower, saved) = (first, first.savedNotes)
    while driver.seconds < endSeconds {
      await pause(driver.draw { $0.ticks(0...5) })
      let (before, changeCount) = (firstSite.histories, firstSite.changeCount)
      // Relaxed durability may lose what was acknowledged.
      if await follower.pass() != nil, !setting.has(.relaxed) {
        try await judgeComplete(follower, before, since: changeCount)
      }
      if driver.draw({ $0.chance(0.3) }) { follower.restart(with: exchange(&saved, with: follower.savedNotes)) }
    }
  }

  /// A key that cannot be listed now is not judged, nor is anything once the first site has changed.
  private func judgeComplete(
    _ follower: SimulatedFollower, _ histories: [String: [ModelSource.Version]], since changeCount: Int
  ) async throws {
    for key in siteKeys where key.hasPrefix(follower.prefix) {
      guard let shown = try await client.versions(of: key, at: sites.drawHost()), !shown.contains(where: \.isUndecided),
        firstSite.changeCount == changeCount
      else { return }
      try judgeSiteKey(key, histories[key] ?? [], shown)
    }
    driver.note("passes complete", "\(follower.prefix) is complete")
  }

  /// The key has the first site's value, and all that was complete before.
  private func judgeSiteKey(_ key: String, _ wanted: [ModelSource.Version], _ shown: [ShownVersion]) throws {
    guard shown.first(where: \.isCurrent)?.entityTag == wanted.last?.value.map(Values.tag) else {
      throw Violation("\(key) is called complete, and has another value than the first site")
    }
    let promised = promisedValues.withLock { promised in
      defer { promised[key, default: []].formUnion(wanted.last?.value.map { [$0] } ?? []) }
      return promised[key] ?? []
    }
    guard Set(promised.map(Values.tag)).isSubset(of: shown.compactMap(\.entityTag)) else {
      throw Violation("\(key) has lost a value that was called complete")
    }
  }

  /// Passes until one succeeds. Returns how many keys that one has worked on.
  @discardableResult
  func complete(_ follower: SimulatedFollower) async throws -> Int {
    try await eventually(pauseSeconds: 1) {
      guard let count = await follower.pass() else { throw Unsettled("\(follower.prefix) does not become complete") }
      return count
    }
  }

  /// The same with the tag of its current value.
  func judgeSiteKey(_ key: String) async throws {
    let wanted = firstSite.history(of: key)
    try judgeSiteKey(key, wanted, try await importedVersions(of: key))
    guard let current = wanted.last, current.value != nil else { return }
    let text = try await insist("HEAD", key, at: administrator.members[0]).fields[ValueFields.s3Name] ?? ""
    guard text.split(separator: "&").filter({ $0.hasPrefix("*") }).map({ "&\($0)" }).joined() == current.tagsText else {
      throw Violation("\(key) is called complete, and has other tags than the first site")
    }
  }

  /// Afterwards the keys are removed, as the other judges do not know them.
  func endSecondSite() async throws {
    for follower in followers { try await complete(follower) }
    for key in siteKeys { try await judgeSiteKey(key) }
    for follower in followers {
      try await insist(
        "DELETE", "?rules&prefix=\(follower.prefix)&kind=follow", at: administrator.members[0], on: [200, 404])
    }
    for key in siteKeys { try await removeAllVersions(of: key) }
    for follower in followers {
      try await insist("DELETE", "?rules&prefix=\(follower.prefix)", at: administrator.members[0], on: [200, 404])
    }
    driver.note("second sites ended", "the second site has ended")
  }
}
