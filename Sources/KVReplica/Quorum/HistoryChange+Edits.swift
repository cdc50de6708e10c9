import KVCluster
import KVCore

/// Changes of one specific version: removing it, locking it and amending its fields.
extension HistoryChange {
  /// A version, and the key of the register that is authoritative for it.
  private struct Target {
    let key: Key
    let found: Found
    let record: VersionRecord
  }

  /// Finds the version with the given id, or returns nil if there is none. A nil id means a current value that has no
  /// record.
  nonisolated(nonsending) private func target(_ number: VersionID?, _ current: Found?, _ registers: HistoryBallot)
    async throws(Interruption) -> Target?
  {
    if let current, !current.registerValue.isTombstone, current.record?.number == number {
      return Target(key: key, found: current, record: current.record ?? current.firstRecord(at: registers.ballot))
    }
    guard let number, let old = key.oldVersion(number), let found = try await registers.chosen(old), found.value != nil
    else { return nil }
    return Target(key: old, found: found, record: found.registerValue.record(asOldVersion: number))
  }

  nonisolated(nonsending) mutating func remove(_ removal: VersionRemoval, _ current: Found?, _ registers: HistoryBallot)
    async throws(Interruption) -> WriteReport
  {
    guard let target = try await target(removal.number, current, registers) else {
      // A value without a record may have been given one meanwhile.
      return .declined(removal.number == nil ? .outdated : .absent)
    }
    guard command.condition.holds(target.found.value) else { return .refused(exists: true) }
    if target.record.lock.forbidsRemoval(at: passedTime(), bypassesGovernance: removal.bypassesGovernance) {
      return .declined(.locked)
    }
    switch removal.place {
    case .old(let time) where target.key != key && (time == nil || time == target.record.replacedAtMilliseconds):
      try await fence(current, registers)
      try await delete(target.key, registers, isNew: true)
    case .current(nil) where target.key == key:
      try await deleteKeptCopy(of: target, registers)
      try await delete(key, registers, isNew: true)
    case .current(let number?) where target.key == key && number != target.record.number:
      guard let predecessor = try await self.target(number, current, registers) else { return .declined(.outdated) }
      // Fence the predecessor, so that a removal that some owners have accepted can no longer take effect.
      try await registers.accept(
        predecessor.found.registerValue, for: predecessor.key, predecessor.found.bytes, isNew: false)
      try await deleteKeptCopy(of: target, registers)
      try await registers.accept(
        Self.promoted(predecessor, after: target), for: key, predecessor.found.bytes, isNew: true)
    case .old, .current: return .declined(.outdated)
    }
    return .versioned(target.record, isNew: true)
  }

  /// Deletes the copy of the current version under its old-version key, which a failed or in-flight write may have
  /// stored. That copy would otherwise remain as an old version after the removal.
  nonisolated(nonsending) private mutating func deleteKeptCopy(of target: Target, _ registers: HistoryBallot)
    async throws(Interruption)
  {
    guard target.found.record != nil, let old = key.oldVersion(target.record.number) else { return }
    // If that write takes effect after all, this deletion is what removes the version.
    try await delete(old, registers, isNew: true)
    mayBeWritten = true
  }

  private static func promoted(_ predecessor: Target, after removed: Target) -> RegisterValue {
    var (record, registerValue) = (predecessor.record, predecessor.found.registerValue)
    record.replacedAtMilliseconds = nil
    record.nullNumber = removed.record.nullNumber == removed.record.number ? nil : removed.record.nullNumber
    if record.isMarker { registerValue = .deletion(registerValue.blob, registerValue.committedAtNanoseconds) }
    return registerValue.with(record)
  }

  nonisolated(nonsending) mutating func lock(
    _ number: VersionID?, _ change: VersionLock.Change, _ bypassesGovernance: Bool, _ current: Found?,
    _ registers: HistoryBallot
  ) async throws(Interruption) -> WriteReport {
    guard let target = try await target(number, current, registers), !target.record.isMarker else {
      return .declined(number == nil ? .outdated : .absent)
    }
    var record = target.record
    guard key.oldVersion(record.number) != nil else { return .declined(.keyTooLong) }
    guard let lock = record.lock.changed(by: change, at: passedTime(), bypassesGovernance: bypassesGovernance) else {
      return .declined(.locked)
    }
    // An earlier attempt may have succeeded, and another client may have changed the lock back since.
    if mayBeWritten, lock != record.lock { return .unknown }
    record.lock = lock
    if target.key != key { try await fence(current, registers) }
    try await registers.accept(
      target.found.registerValue.with(record), for: target.key, target.found.bytes, isNew: true)
    return .versioned(record, isNew: true)
  }

  /// Replaces a version's fields, keeping its bytes and its id.
  nonisolated(nonsending) mutating func amend(_ current: Found?, _ registers: HistoryBallot) async throws(Interruption)
    -> WriteReport
  {
    let isOld = command.key != key
    let found = isOld ? try await registers.chosen(command.key) : current
    if let report = try await earlierOutcome(found, of: command.key, registers) { return report }
    guard let value = found?.value, value.hasContent(of: command.registerValue), command.condition.holds(value),
      !isOld || command.key.clientKeyAndVersion?.number != current?.record?.number
    else { return .refused(exists: found?.value != nil) }
    if isOld { try await fence(current, registers) }
    let amended = command.registerValue.with(value.versionRecord, committedAtNanoseconds: value.committedAtNanoseconds)
    try await registers.accept(amended, for: command.key, bytes, isNew: true)
    return value.versionRecord.map { .versioned($0, isNew: true) } ?? .done(existed: true)
  }
}
