import KVCluster
import KVCore
import KVHTTP
import KVLinux
import KVStore

/// A change of a key that has versions. This is the only way in which such a key, or one of its old versions, is
/// written. docs/internals/replication.md explains the rules.
///
/// Only the key's own register determines which version is current. An old-version key with the current version's id is
/// ignored. A version can therefore be stored there before it is replaced, and may stay there after it has become
/// current again.
struct HistoryChange {
  typealias Interruption = HistoryBallot.Interruption
  typealias Found = HistoryBallot.StoredRegister

  /// The maximum number of ballots that may be spent on preliminary writes.
  private static let preliminaryBallotsMax = 8

  let coordinator: Coordinator
  let layout: Layout
  let command: Writes.Command
  let bytes: Coordinator.Bytes
  /// The client's key.
  let key: Key
  let policy: VersionPolicy
  /// Whether the policy may be off only because this host has lost the rules.
  let mayLackRules: Bool
  /// Returns a time that has certainly passed, according to the clocks of most hosts.
  let passedTime: () -> HTTPDate?
  var mayBeWritten: Bool
  /// The ballot of the first attempt that an owner may have accepted; nil if another coordinator has tried first.
  var triedBallot: Ballot?
  /// The limit on each wait for this disk to record a ballot, and whether the change has ended for lack of one.
  let ballotTimeout: Duration?
  var lacksBallot = false
  /// The keys for which this attempt has written a tombstone.
  var deleted: [Key] = []

  /// Whether the change deletes something. A lock change also carries a deletion's descriptor, but does not count.
  private var isRemoving: Bool { if case .lock? = command.change { false } else { command.isDeletion } }

  nonisolated(nonsending) mutating func run() async -> WriteReport {
    var (highest, failedCount, spentCount, hasAbstention) = (Ballot.none, 0, 0, false)
    var fullOwners: [Member] = []
    while failedCount < Round.attemptsMax, spentCount < Self.preliminaryBallotsMax {
      guard coordinator.mayVote else { return .moved(mayBeWritten: mayBeWritten) }
      guard let ballot = await coordinator.ballot(above: highest, failedCount + 1, within: ballotTimeout) else {
        lacksBallot = true
        break
      }
      let registers = HistoryBallot(
        coordinator: coordinator, layout: layout, ballot: ballot, isRemoving: isRemoving)
      (highest, deleted) = (ballot, [])
      do throws(Interruption) {
        let report = try await attempt(registers)
        for key in deleted { await registers.purgeTombstone(key) }
        return report
      } catch {
        if error.isTried, !mayBeWritten { (mayBeWritten, triedBallot) = (true, ballot) }
        switch error {
        case .failed(_, _, _, let full) where !full.isEmpty && !layout.view(of: key.slot).hasQuorum(without: full):
          return .ownersFull(full, mayBeWritten: mayBeWritten)
        case .failed(let above, _, let didAbstain, let full):
          (highest, failedCount, fullOwners) = (above, failedCount + 1, full)
          hasAbstention = hasAbstention || didAbstain
        case .moved: return .moved(mayBeWritten: mayBeWritten)
        case .spent: spentCount += 1
        }
      }
    }
    if !mayBeWritten, !lacksBallot, await hasNoRoomForRecord() { return .declined(.fieldsTooLarge) }
    // An owner that abstains may be able to vote in a moment.
    if hasAbstention { return .moved(mayBeWritten: mayBeWritten) }
    return .undecided(mayBeWritten: mayBeWritten, fullOwners: fullOwners)
  }

  nonisolated(nonsending) private mutating func attempt(_ registers: HistoryBallot) async throws(Interruption)
    -> WriteReport
  {
    // New fields for an old version are staged under that version's key, where the owners would not look for them.
    let newValue = command.key == key ? command.registerValue : nil
    let (current, foundBallot) = try await registers.prepare(key, announcing: newValue)
    // Compare ballots, not versions: a version becomes current again if its successor is removed.
    let isUndecided = triedBallot.map { foundBallot < $0 } ?? false
    let report =
      switch command.change ?? .write(VersioningOptions()) {
      case .write(let terms) where terms.updatesMetadataOnly: try await amend(current, registers)
      case .write where command.key != key: WriteReport.declined(.absent)
      case .write(let terms): try await write(terms, over: current, isUndecided: isUndecided, registers)
      case .remove(let removal): try await remove(removal, current, registers)
      case .lock(let number, let change, let bypasses): try await lock(number, change, bypasses, current, registers)
      }
    // A removal that finds its version gone has reached its goal. Any other refusal may have been caused by an earlier
    // attempt.
    guard mayBeWritten, case .declined(let refusal) = report else { return report }
    if case .remove? = command.change, refusal != .locked { return report }
    return .unknown
  }

  /// Returns whether the value's fields leave no space for a version record, which explains why the owners failed. This
  /// can happen to a value that was stored before its key had versions.
  nonisolated(nonsending) private func hasNoRoomForRecord() async -> Bool {
    guard let head = await coordinator.store.files.heads(of: [key])[0] else { return false }
    return head.fields.encoded.count > coordinator.store.versionFieldsBytesMax
  }

  /// Fences the key: keeps a change that some owners have accepted at a lower ballot from taking effect after this one.
  nonisolated(nonsending) mutating func fence(_ current: Found?, _ registers: HistoryBallot) async throws(Interruption)
  {
    guard let current else { return try await delete(key, registers, isNew: false) }
    try await registers.accept(current.registerValue, for: key, current.bytes, isNew: false)
  }

  nonisolated(nonsending) mutating func delete(_ key: Key, _ registers: HistoryBallot, isNew: Bool)
    async throws(Interruption)
  {
    try await registers.accept(
      .deletion(command.registerValue.blob, registers.nowNanoseconds), for: key, .none, isNew: isNew)
    deleted.append(key)
  }
}

/// PUT and DELETE.
extension HistoryChange {
  /// Writes a new version or a deletion over `current`. `isUndecided` is true if an earlier attempt was certainly not
  /// chosen.
  nonisolated(nonsending) private mutating func write(
    _ terms: VersioningOptions, over current: Found?, isUndecided: Bool, _ registers: HistoryBallot
  ) async throws(Interruption) -> WriteReport {
    if !isUndecided, let report = try await earlierOutcome(current, of: key, registers) { return report }
    let isRepeat = current.map { command.registerValue.isRetryOf($0.registerValue) } == true
    if !isRepeat, let refusal = refusal(terms, current) { return refusal }
    let (number, previous, isDeletion) = (VersionID(registers.ballot), current?.record, command.isDeletion)
    let now = registers.nowNanoseconds / 1_000_000
    var record = policy.record(number, after: previous, isMarker: isDeletion, atMilliseconds: now, terms)
    if record == nil, previous != nil, mayLackRules { return .notWritten }
    record?.isCreation = current?.value == nil
    guard record == nil || key.oldVersion(number) != nil else { return .declined(.keyTooLong) }
    // A follower adds versions also while versioning is suspended.
    if let current, let record, !current.registerValue.isTombstone, policy.keepsWhenReplaced(previous) || !record.isNull
    {
      // A keep rule counts by this cluster's clocks, whatever time a follower states.
      let isKeptFromNow = terms.sourceMetadata != nil && policy.keepSeconds != nil
      try await keep(current, until: isKeptFromNow ? now : record.storedAtMilliseconds, registers)
    }
    let committedAt = record.map { min($0.storedAtMilliseconds, .max / 1_000_000) * 1_000_000 }
    let written = command.registerValue.with(record, committedAtNanoseconds: committedAt)
    try await registers.accept(written, for: key, bytes, isNew: true)
    if written.isTombstone { deleted.append(key) }
    if let superseded = previous?.nullNumber, superseded != record?.nullNumber, !policy.holdsOldVersions {
      // The superseded version is already hidden. If its removal fails, it expires later.
      try? await removeSuperseded(superseded, registers)
    }
    return record.map { .versioned($0, isNew: true) } ?? .done(existed: current?.value != nil)
  }

  private func refusal(_ terms: VersioningOptions, _ current: Found?) -> WriteReport? {
    guard terms.allowsWrite(after: current?.record) else { return .declined(.outdated) }
    let isNeedless =
      command.isDeletion && current?.value == nil && !(terms.addsMarkerIfAbsent && policy.versioning != nil)
    return !isNeedless && command.condition.holds(current?.value) ? nil : .refused(exists: current?.value != nil)
  }

  /// Returns the outcome of an earlier attempt of this write, or of the client's earlier request. Returns nil if the
  /// write must still be made.
  nonisolated(nonsending) func earlierOutcome(_ found: Found?, of key: Key, _ registers: HistoryBallot)
    async throws(Interruption) -> WriteReport?
  {
    let isOwn = found?.registerValue.blob == command.registerValue.blob
    guard let found, isOwn || !mayBeWritten && command.registerValue.isRetryOf(found.registerValue) else {
      return mayBeWritten ? .unknown : nil
    }
    guard isOwn || found.registerValue.hasContent(of: command.registerValue) else { return .idempotencyConflict }
    // If no owner has the earlier write's bytes, write again with the identical bytes of this request.
    guard isOwn || found.holder != nil else { return nil }
    // A write is acknowledged only if a quorum has its bytes.
    try await registers.accept(found.registerValue, for: key, isOwn ? bytes : found.bytes, isNew: false)
    return found.record.map { .versioned($0, isNew: isOwn) } ?? (isOwn ? .done(existed: nil) : .doneBefore)
  }

  /// Stores the current version under its old-version key. Only then may it be replaced.
  nonisolated(nonsending) private func keep(_ current: Found, until time: Int64, _ registers: HistoryBallot)
    async throws(Interruption)
  {
    guard var record = current.record, let old = key.oldVersion(record.number) else {
      // The version's id must be chosen first, or two attempts would keep it under two different ids.
      let numbered = current.registerValue.with(current.firstRecord(at: registers.ballot))
      try await registers.accept(numbered, for: key, current.bytes, isNew: false)
      throw .spent
    }
    (record.replacedAtMilliseconds, record.nullNumber) = (time, nil)
    let bytes = record.isMarker ? .empty : current.bytes
    try await registers.accept(current.registerValue.asOldVersion(record), for: old, bytes, isNew: false)
  }

  nonisolated(nonsending) private mutating func removeSuperseded(_ number: VersionID, _ registers: HistoryBallot)
    async throws(Interruption)
  {
    guard let old = key.oldVersion(number), try await registers.chosen(old)?.record?.lock.isEmpty == true else {
      return
    }
    try await delete(old, registers, isNew: false)
  }
}

extension HistoryBallot {
  var nowNanoseconds: Int64 { max(coordinator.store.clock.nanoseconds, 0) }
}

extension HistoryBallot.StoredRegister {
  /// The descriptor if it is a value, or nil for a deletion.
  var value: RegisterValue? { registerValue.kind == .value ? registerValue : nil }

  /// Returns the record for a value that was stored before its key had versions.
  func firstRecord(at ballot: Ballot) -> VersionRecord {
    var record = VersionRecord(number: VersionID(ballot), storedAtMilliseconds: registerValue.committedAtMilliseconds)
    (record.isNull, record.nullNumber) = (true, record.number)
    return record
  }
}

extension Coordinator.Bytes {
  fileprivate static let empty = Coordinator.Bytes(source: nil, content: SmallContent(bytes: [], fields: ValueFields()))
}

extension RegisterValue {
  var committedAtMilliseconds: Int64 { max(committedAtNanoseconds, 0) / 1_000_000 }

  /// Returns the record of an old version, or a substitute if it has none because its file was copied without
  /// attributes.
  package func record(asOldVersion number: VersionID) -> VersionRecord {
    versionRecord ?? VersionRecord(number: number, storedAtMilliseconds: committedAtMilliseconds)
  }

  /// Returns a copy that refers to the same bytes, with a different version record.
  func with(_ record: VersionRecord?, committedAtNanoseconds time: Int64? = nil) -> RegisterValue {
    RegisterValue(
      blob: blob, kind: kind, valueBytes: valueBytes, committedAtNanoseconds: time ?? committedAtNanoseconds,
      checksum: checksum, request: request, versionRecord: record)
  }

  /// Returns this version in the form that an old-version key stores. A delete marker becomes an empty value, so that
  /// it is listed and is not a tombstone.
  fileprivate func asOldVersion(_ record: VersionRecord) -> RegisterValue {
    RegisterValue(
      blob: blob, kind: .value, valueBytes: valueBytes, committedAtNanoseconds: committedAtNanoseconds,
      checksum: record.isMarker ? Checksum().value : checksum, versionRecord: record)
  }

  /// Returns a tombstone, or a delete marker if `record` is given.
  package static func deletion(_ blob: BlobID, _ nanoseconds: Int64, _ record: VersionRecord? = nil)
    -> RegisterValue
  {
    RegisterValue(
      blob: blob, kind: .deletion, valueBytes: 0, committedAtNanoseconds: nanoseconds,
      checksum: ValueChecksum(high: 0, low: 0), versionRecord: record)
  }
}
