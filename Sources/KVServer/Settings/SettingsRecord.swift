import KVCluster
import KVCore
import KVHTTP
import KVLinux
import KVReplica

/// The cluster's authoritative record of the access keys and rules: one value under a reserved key, changed by
/// compare-and-swap. Requests never read the record; they use their host's copy.
struct SettingsRecord: Sendable {
  /// The stamp of the record as it was read, and the condition that it has not changed since.
  private typealias Stored = (stamp: SettingsStamp, condition: Preconditions)

  /// Whether a change outranks all that a restore may have abandoned (`SettingsStamp.restoreCount`).
  private enum Era {
    case same, newIfRestored
    case new(above: SettingsStamp)
  }

  private static let ownSubject = "SETTINGS"
  private static let attemptsMax = 30
  private static let resendsMax = 3

  let values: ValueService
  let exchange: SettingsExchange
  let founding: Founding
  /// The client that changes the record, or nil if this host changes it itself.
  var author: AdministrativeChange.Author?

  /// Returns a copy of this record that attributes its changes to `author`.
  func attributed(to author: AdministrativeChange.Author?) -> SettingsRecord {
    SettingsRecord(values: values, exchange: exchange, founding: founding, author: author)
  }

  /// Changes the settings, and returns once all reachable hosts use the change. The result names the unreachable hosts.
  ///
  /// `edit` is called again after a concurrent change. The settings may already contain its own change by then.
  func change(_ subject: String, _ edit: (inout SharedSettings) throws(Failure) -> Void) async throws(ExchangeError)
    -> [String]
  {
    try await change(subject, era: .newIfRestored, edit)
  }

  /// Resumes expiry. The new era shows restored hosts that they need not pause it again.
  func resumeExpiry(_ subject: String) async throws(ExchangeError) -> [String] {
    try await change(subject, era: exchange.copy.isExpiryPaused ? .new(above: .none) : .newIfRestored) {
      $0.isExpiryPaused = false
    }
  }

  /// Records that this host was restored, or supersedes settings that a restore has abandoned.
  func resolveRestore() async throws(ExchangeError) {
    let (copy, unproven) = (exchange.copy, exchange.unverifiedNewerStamp ?? .none)
    guard exchange.storingHosts.includesOwn else { return await copy.forgetRestore() }
    _ = try await read(Self.ownSubject)
    guard copy.isRestored || copy.version.stamp < unproven else { return }
    // A host that is down may have survived with newer settings than any backup.
    let isHeardByAll = Set(await exchange.absentHosts()).isDisjoint(with: exchange.storingHosts.others)
    let version = copy.version
    if version.stamp < unproven, isHeardByAll || version != .none && exchange.isConfirmed {
      _ = try await change(Self.ownSubject, era: .new(above: unproven)) { _ in }
    } else if version == .none {
      await copy.forgetRestore()
    } else if isHeardByAll || copy.isExpiryPaused && !version.settings.isExpiryPaused {
      _ = try await change(Self.ownSubject, era: isHeardByAll ? .newIfRestored : .same) { _ in }
    }
  }

  private func edited(_ subject: String, era: Era, _ edit: (inout SharedSettings) throws(Failure) -> Void)
    throws(Failure)
    -> SettingsVersion
  {
    let (copy, nonce) = (exchange.copy, UInt64.random(in: .min ... .max))
    let version = copy.version
    var settings = version.settings
    settings.isExpiryPaused = copy.isExpiryPaused
    if copy.isRestored { settings.restoredAtMilliseconds = copy.restoredAtMilliseconds }
    try edit(&settings)
    let cluster = values.current.value
    let author = author ?? AdministrativeChange.Author(tokenName: nil, address: nil, host: cluster.topology.hostName)
    let isConfined =
      cluster.access.tokens.token(named: author.tokenName)?.grants.permit(RequiredPermission(.manage)) == false
    try settings.checkCapacity(after: version.settings, isConfined: isConfined, subject)
    let stamp =
      switch era {
      case .new(let stamp): max(version.stamp, stamp).nextAfterRestore(nonce: nonce)
      case .newIfRestored where copy.isRestored: version.stamp.nextAfterRestore(nonce: nonce)
      case .same, .newIfRestored: settings == version.settings ? version.stamp : version.stamp.next(nonce: nonce)
      }
    return stamp == version.stamp
      ? version : SettingsVersion(settings, stamp).recording(since: version, by: author, at: .now)
  }

  private func change(_ subject: String, era: Era, _ edit: (inout SharedSettings) throws(Failure) -> Void)
    async throws(ExchangeError) -> [String]
  {
    let generation = exchange.copy.generation
    for attempt in 1...Self.attemptsMax {
      let stored = try await read(subject)
      // The record may have been lost with a disk. It is then recreated from the latest copy.
      if stored.stamp < exchange.copy.version.stamp || stored.stamp == .none || exchange.copy.isRestored {
        await exchange.confirm()
      }
      let version = try mappingFailures { () throws(Failure) in try edited(subject, era: era, edit) }
      if version.stamp == .none { return [] }
      if version.stamp != stored.stamp, try await !write(version, over: stored, subject) {
        _ = await IOExecutor.current.wait(until: .after(.milliseconds(Int.random(in: 0...20 * attempt))))
        continue
      }
      await exchange.copy.adopt(version, since: generation)
      do throws(Failure) { return try await exchange.publish(subject) } catch { throw .refused(error) }
    }
    throw .refused(
      Failure(.unavailable, "\(subject): too many other changes came between; try again", outcome: .unknown))
  }

  /// Like `change`, but for the rules that keep versions below a prefix or make it follow another store. A new rule
  /// succeeds only once every host has it, because a host that does not know the rule could destroy the values that it
  /// replaces. Until then the record marks the prefix as pending, so that a retried request waits too.
  @discardableResult
  func changeWriteRules(
    of prefix: [UInt8], _ kind: WriteRuleKind, _ subject: String,
    _ edit: (inout SharedSettings) throws(Failure) -> Void
  ) async throws(ExchangeError) -> [String] {
    let absent = await exchange.absentHosts()
    if absent.isEmpty, kind.keepsVersions, await !founding.prepareForVersions() {
      let reason = "versions need the hosts to have agreed on a list (kvctl status); then repeat the request"
      throw .refused(Failure(.unavailable, "\(subject): \(reason)", outcome: WriteOutcome.none))
    }
    var changed = SharedSettings()
    func marking(_ settings: inout SharedSettings) throws(Failure) {
      let earlier = settings
      try edit(&settings)
      if settings.markPendingIfNeeded(prefix, since: earlier), !absent.isEmpty {
        throw .needsHosts(absent, for: kind.name, subject)
      }
      changed = settings
    }
    // Try the edit on the local copy first: the record may be unreachable, which would give a less useful error.
    var trial = exchange.copy.version.settings
    try mappingFailures { () throws(Failure) in try marking(&trial) }
    let missed = try await change(subject, marking)
    guard changed.pendingPrefixes.contains(prefix) else { return missed }
    guard missed.isEmpty else { throw .refused(.needsHosts(missed, for: kind.name, subject, outcome: .unknown)) }
    // If this fails, the only consequence is that a retried request needs all hosts again.
    _ = try? await change(subject) { $0.endPending(prefix, of: changed) }
    return []
  }

  /// Adopts a change whose host died before it had informed the others, and stores the record again if it was lost.
  func reconcile() async throws(ExchangeError) {
    let (subject, version) = (Self.ownSubject, exchange.copy.version)
    let stored = try await read(subject)
    if stored.stamp < version.stamp { _ = try await write(version, over: stored, subject) }
  }

  /// Reads the record into this host's copy.
  private func read(_ subject: String) async throws(ExchangeError) -> Stored {
    var request = ValueRequest(.get, SettingsVersion.key)
    (request.consistency, request.options.isInternal) = (.majority, true)
    let (generation, isOfCluster) = (exchange.copy.generation, values.current.value.topology.layout != nil)
    do throws(ExchangeError) {
      guard let answer = try await values.answerIfPresent(request), case .value(let head) = answer.response else {
        if isOfCluster { exchange.copy.markUpToDate() }
        return (.none, Preconditions(holding: nil))
      }
      let bytes = try await values.bytes(of: answer, to: request, max: SettingsVersion.writtenBytesMax)
      let version = try Self.version(bytes ?? [], subject)
      await exchange.copy.adopt(version, since: generation)
      if isOfCluster { exchange.copy.markUpToDate() }
      return (version.stamp, Preconditions(holding: head.checksum))
    } catch {
      if error.kind == .storeFailed, exchange.copy.version.stamp != .none || exchange.copy.isUnknown,
        let isLost = await values.conditionsIfLost(SettingsVersion.key).first
      {
        return (.none, isLost)
      }
      throw error.reworded(of: request, subject)
    }
  }

  private static func version(_ bytes: [UInt8], _ subject: String) throws(ExchangeError) -> SettingsVersion {
    do throws(ByteReader.Malformed) { return try SettingsVersion(bytes) } catch {
      throw .refused(Failure(.conflict, "the stored access keys and rules have \(error); upgrade this host"))
    }
  }

  /// Writes the record by compare-and-swap. Returns false if the record has changed, or if a restore may have abandoned
  /// this host's copy.
  private func write(_ version: SettingsVersion, over stored: Stored, _ subject: String)
    async throws(ExchangeError) -> Bool
  {
    guard exchange.storingHosts.includesOwn || stored.stamp == exchange.copy.version.stamp else { return false }
    let bytes = version.bytes
    try mappingFailures { () throws(Failure) in try Self.check(version, bytes, subject) }
    var request = ValueRequest(.put, SettingsVersion.key)
    (request.preconditions, request.options.idempotencyKey) = (stored.condition, .random())
    for resends in 0... {
      do throws(ExchangeError) {
        _ = try await values.answer(request, bytes: bytes)
        break
      } catch {
        if error.kind == .preconditionFailed { return false }
        guard error.kind == .unavailable, resends < Self.resendsMax else {
          throw error.reworded(of: request, subject)
        }
      }
    }
    return true
  }

  /// Throws if the settings exceed the limits or cannot be parsed back, because no host may be sent settings that it
  /// cannot read.
  private static func check(_ version: SettingsVersion, _ bytes: [UInt8], _ subject: String) throws(Failure) {
    guard version.settings.rules.count <= SharedSettings.rulesMax, bytes.count <= SettingsVersion.writtenBytesMax else {
      let limits =
        """
        \(SharedSettings.rulesMax) rules, and \(Quantity.bytes(SettingsVersion.writtenBytesMax)) of access keys and \
        rules
        """
      throw Failure(.badRequest, "\(subject): a cluster has at most \(limits); remove some first")
    }
    do throws(ByteReader.Malformed) { _ = try SettingsVersion(bytes) } catch {
      throw Failure(.badRequest, "\(subject): it cannot be stored: \(error); nothing was done")
    }
  }
}

extension ExchangeError {
  /// Rewords a failure about an internal record so that it names `subject` instead of the record's key.
  func reworded(of request: ValueRequest, _ subject: String) -> ExchangeError {
    guard case .refused(let failure) = self else { return self }
    let message = "\(subject): \(failure.reason(about: request.subject))"
    return .refused(Failure(failure.kind, message, outcome: request.operation.isRead ? WriteOutcome.none : .unknown))
  }
}

extension Failure {
  /// The failure for a change that requires all hosts, some of which are down.
  static func needsHosts(_ hosts: [String], for what: String, _ subject: String, outcome: WriteOutcome = .none)
    -> Failure
  {
    let reason = "\(what) need all hosts, and \(hosts.listed) must be started; then repeat the request"
    return Failure(.unavailable, "\(subject): \(reason)", outcome: outcome)
  }
}
