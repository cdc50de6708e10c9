import KVHTTP

/// What keeps a version from being removed: S3's Object Lock.
package struct VersionLock: Hashable, Sendable {
  package enum Mode: UInt8, Hashable, Sendable {
    /// Yields to a client that has `purge` and asks for that.
    case governance = 1
    /// Yields to no client.
    case compliance = 2
  }

  package struct Retention: Hashable, Sendable {
    package let mode: Mode
    /// Since 1970, up to `HTTPDate.millisecondsMax`.
    package let untilMilliseconds: Int64

    package init(_ mode: Mode, untilMilliseconds: Int64) {
      (self.mode, self.untilMilliseconds) = (mode, min(max(untilMilliseconds, 0), HTTPDate.millisecondsMax))
    }
  }

  /// What a client wants of a lock.
  package enum Change: Hashable, Sendable {
    case retention(Retention?)
    case legalHold(Bool)
  }

  package var retention: Retention?
  package var hasLegalHold: Bool

  package init(_ retention: Retention? = nil, hasLegalHold: Bool = false) {
    (self.retention, self.hasLegalHold) = (retention, hasLegalHold)
  }

  package var isEmpty: Bool { self == VersionLock() }

  /// `now` is a time that has certainly come. If none is known, every retention still holds.
  package func forbidsRemoval(at now: HTTPDate?, bypassesGovernance: Bool) -> Bool {
    hasLegalHold || binding(at: now, bypassesGovernance) != nil
  }

  /// The lock after a change; nil if that would shorten a retention that holds, or change its mode.
  package func changed(by change: Change, at now: HTTPDate?, bypassesGovernance: Bool) -> VersionLock? {
    switch change {
    case .legalHold(let isOn): return VersionLock(retention, hasLegalHold: isOn)
    case .retention(let wanted):
      if let present = binding(at: now, bypassesGovernance) {
        guard let wanted, wanted.mode == present.mode, wanted.untilMilliseconds >= present.untilMilliseconds else {
          return nil
        }
      }
      return VersionLock(wanted, hasLegalHold: hasLegalHold)
    }
  }

  private func binding(at now: HTTPDate?, _ bypassesGovernance: Bool) -> Retention? {
    guard let retention, retention.mode == .compliance || !bypassesGovernance else { return nil }
    return now?.millisecondsSince1970 ?? .min < retention.untilMilliseconds ? retention : nil
  }

  private static let holdFlag: UInt8 = 4

  func write(to writer: inout ByteWriter) {
    writer.write((retention?.mode.rawValue ?? 0) | (hasLegalHold ? Self.holdFlag : 0))
    if let retention { writer.write(retention.untilMilliseconds) }
  }

  init(reading reader: inout ByteReader) throws(ByteReader.Malformed) {
    let flags = try reader.byte()
    self.init(hasLegalHold: flags & Self.holdFlag != 0)
    guard flags & ~Self.holdFlag != 0 else { return }
    guard let mode = Mode(rawValue: flags & ~Self.holdFlag) else { throw ByteReader.Malformed("the lock \(flags)") }
    retention = Retention(mode, untilMilliseconds: try reader.milliseconds())
  }
}
