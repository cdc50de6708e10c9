import KVHTTP

/// The retention and legal hold that protect a version from removal: S3's Object Lock.
package struct VersionLock: Hashable, Sendable {
  /// Determines who can override a retention.
  package enum Mode: UInt8, Hashable, Sendable {
    /// A client with the `purge` permission can bypass the retention on request.
    case governance = 1
    /// No client can bypass the retention.
    case compliance = 2
  }

  /// Protection from removal until a given time.
  package struct Retention: Hashable, Sendable {
    package let mode: Mode
    /// The end of the retention in milliseconds since 1970, at most `HTTPDate.millisecondsMax`.
    package let untilMilliseconds: Int64

    package init(_ mode: Mode, untilMilliseconds: Int64) {
      (self.mode, self.untilMilliseconds) = (mode, min(max(untilMilliseconds, 0), HTTPDate.millisecondsMax))
    }
  }

  /// A change to a lock that a client requests.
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

  /// Returns whether the lock prevents removal. `now` must be a time that has certainly been reached. If it is nil,
  /// every retention is considered active.
  package func forbidsRemoval(at now: HTTPDate?, bypassesGovernance: Bool) -> Bool {
    hasLegalHold || effectiveRetention(at: now, bypassesGovernance) != nil
  }

  /// Returns the lock after a change, or nil if the change would shorten an active retention or alter its mode.
  package func changed(by change: Change, at now: HTTPDate?, bypassesGovernance: Bool) -> VersionLock? {
    switch change {
    case .legalHold(let isOn): return VersionLock(retention, hasLegalHold: isOn)
    case .retention(let wanted):
      if let present = effectiveRetention(at: now, bypassesGovernance) {
        guard let wanted, wanted.mode == present.mode, wanted.untilMilliseconds >= present.untilMilliseconds else {
          return nil
        }
      }
      return VersionLock(wanted, hasLegalHold: hasLegalHold)
    }
  }

  private func effectiveRetention(at now: HTTPDate?, _ bypassesGovernance: Bool) -> Retention? {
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
