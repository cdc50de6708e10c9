import KVCore

/// Brings one key of the target up to date with the source. It keeps no state, so it can simply be run again after any
/// failure.
package struct KeyImport<Stores: Sites> {
  private static var racesMax: Int { 8 }
  /// How many of a key's missing old versions are tried, to find out why they are missing.
  private static var gapProbesMax: Int { 8 }

  package let key: [UInt8]
  package let sites: Stores

  package init(of key: [UInt8], _ sites: Stores) { (self.key, self.sites) = (key, sites) }

  /// Lists the key's versions in both stores. The source is listed last, so that nothing is replaced by an older
  /// version.
  package func histories() async throws(Stores.Failure) -> KeyVersions {
    let target = try await sites.targetHistory(of: key)
    return KeyVersions(key: key, source: try await witnessedSourceHistory(), target: target)
  }

  /// Returns the source's versions, corrected by the value that it serves.
  private func witnessedSourceHistory() async throws(Stores.Failure) -> [SourceVersion] {
    let listed = try await sites.sourceHistory(of: key)
    guard sites.listsVersions else { return listed }
    let current = try await sites.sourceCurrent(of: key)
    if listed.agrees(withCurrent: current) { return listed }
    // The two also disagree if the key was written between them.
    let again = try await sites.sourceHistory(of: key)
    return again == listed ? listed.corrected(byCurrent: current) : again
  }

  /// Returns the outcome that `run` would have, without changing anything.
  package func decide(_ histories: KeyVersions) async throws(Stores.Failure) -> KeyOutcome {
    let plan = sites.plan(histories)
    guard plan.writes else { return try await explainingGaps(plan) }
    // A second site may replace a client's value, because it keeps that value as an old version.
    if sites.policy(for: key) == nil, let current = histories.current, try await !isImported(current) {
      return histories.source.isEmpty ? .onlyHere : .writtenHere
    }
    if plan.deletes, try await !sites.sourceLacks(key) { return .blocked(.unlisted) }
    return .reached(plan)
  }

  /// Makes the key match the source. Passing the `listed` histories saves the first two requests.
  package func run(listed: KeyVersions? = nil) async throws(Stores.Failure) -> KeyOutcome {
    var listed = listed
    for _ in 0..<Self.racesMax {
      let histories = if let listed = listed.take() { listed } else { try await histories() }
      var outcome = try await decide(histories)
      guard let plan = outcome.plan else { return outcome }
      let upkeep = sites.upkeep(histories)
      // The source may have been restored since the pass began. The check follows the listing, and so covers it.
      if plan.goesBackInTime || upkeep?.hasWork == true { try await sites.confirmSourceIdentity() }
      // Remove versions first, so that a full site frees space.
      guard try await remove(upkeep?.removals ?? [], histories) else { return .blocked(.unlisted) }
      if plan.writes {
        guard let present = ExpectedKeyState(histories.current) else { return .blocked(.unreadable) }
        guard let result = try await carryOut(plan, over: present, histories.current) else { continue }
        outcome = result
      }
      for (source, target) in upkeep?.amendments ?? [] { try await sites.amend(target, like: source) }
      return outcome
    }
    return .changing
  }

  /// Returns the outcome of a completed plan, with the source's refusal if that is why old versions are missing.
  private func explainingGaps(_ plan: KeyPlan) async throws(Stores.Failure) -> KeyOutcome {
    for version in plan.gaps.filter({ !$0.fingerprint.isMarker }).prefix(Self.gapProbesMax) {
      if let reason = try await sites.refusal(of: version) { return .partial(plan, lacking: version, reason: reason) }
    }
    return .reached(plan)
  }

  /// Removes `versions` from the target. Returns false, and removes nothing, if the source has the key although its
  /// listing does not show it.
  private func remove(_ versions: [TargetVersion], _ histories: KeyVersions) async throws(Stores.Failure) -> Bool {
    if !versions.isEmpty, histories.source.isEmpty, try await !sites.sourceLacks(key) { return false }
    for version in versions { try await sites.remove(version) }
    return true
  }

  /// Performs the plan's writes, and skips the versions that are refused. Returns nil if either store has changed
  /// meanwhile.
  private func carryOut(_ plan: KeyPlan, over first: ExpectedKeyState, _ current: TargetVersion?)
    async throws(Stores.Failure) -> KeyOutcome?
  {
    var (present, previous) = (first, current?.fingerprint.storedAtMilliseconds)
    let deletion = SourceVersion(deletionOf: key, atMilliseconds: sites.nowMilliseconds)
    var partial: KeyOutcome?
    for var version in plan.deletes ? [deletion] : plan.additions {
      version.isMisdated =
        sites.policy(for: key)?.isMisdated(version, afterMilliseconds: previous, at: sites.nowMilliseconds) == true
      let result =
        version.fingerprint.isMarker
        ? CopyResult(try await sites.delete(as: version, over: present)) : try await sites.copy(version, over: present)
      switch result {
      case .written(let next): (present, previous) = (next, version.fingerprint.storedAtMilliseconds)
      case .refused(let reason): partial = .partial(plan, lacking: version, reason: reason)
      case .changed: return nil
      }
    }
    if let partial { return partial }
    return try await explainingGaps(plan)
  }

  /// Returns whether an import may replace `version`.
  ///
  /// A value without an id, or one written for a second site, has no writer that names its source, so its import mark
  /// is checked. A delete marker from an expiry has no writer either, but replacing it destroys nothing.
  package func isImported(_ version: TargetVersion) async throws(Stores.Failure) -> Bool {
    if let writer = version.writer, !writer.isFollower { return writer == sites.writer }
    if version.fingerprint.isMarker { return true }
    let mark = try await sites.importMark(of: key)
    return mark?.matches(sites.importMark(of: key, version.fingerprint)) == true
  }
}

/// The result of updating a key, or the predicted result in a dry run.
package enum KeyOutcome: Equatable, Sendable {
  /// The plan was carried out, as far as its obstacle allows.
  case reached(KeyPlan)
  /// The plan was carried out, but the version, and perhaps older ones, can never be copied.
  case partial(KeyPlan, lacking: SourceVersion, reason: String)
  case blocked(KeyPlan.Obstacle)
  /// A client has written the key in this cluster, so it is left alone. The source has nothing under the key
  /// (`onlyHere`), or something different (`writtenHere`).
  case onlyHere, writtenHere
  /// One of the stores has kept changing, or the source does not deliver what it lists.
  case changing

  /// The plan, unless the key must be left alone.
  package var plan: KeyPlan? {
    switch self {
    case .reached(let plan), .partial(let plan, _, _): plan
    case .blocked, .onlyHere, .writtenHere, .changing: nil
    }
  }
}
