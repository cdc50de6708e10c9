import KVCore

/// A write that one owner of a key hands to another for coordination. If one owner runs all rounds for a key, they do
/// not outbid each other.
package struct WriteCommand: Hashable, Sendable {
  package static let conditionBytesMax = 16 << 10

  /// The epoch of the key's group.
  package let epoch: UInt64
  package let key: Key
  package let registerValue: RegisterValue
  /// The member that has the bytes.
  package let source: Member
  /// The value's bytes, if they are small enough to be sent inline.
  package let content: SmallContent?
  /// The write's preconditions, as HTTP header lines.
  package let conditions: [UInt8]
  /// Whether another owner may already have applied the write.
  package let mayAlreadyBeApplied: Bool
  /// The change to the key's versions; nil for a write without such terms. For any change other than a write,
  /// `registerValue` is a deletion.
  package let change: VersionChange?

  package init(
    epoch: UInt64, key: Key, registerValue: RegisterValue, source: Member, content: SmallContent?, conditions: [UInt8],
    mayAlreadyBeApplied: Bool, change: VersionChange? = nil
  ) {
    self.change = change
    (self.epoch, self.key, self.registerValue, self.source) = (epoch, key, registerValue, source)
    (self.content, self.conditions, self.mayAlreadyBeApplied) = (content, conditions, mayAlreadyBeApplied)
  }
}

/// The outcome of a write, as its coordinator reports it.
package enum WriteReport: Hashable, Sendable {
  /// The write is chosen. `existed` says whether the key had a value before; it is nil if another owner applied the
  /// write and then stopped responding.
  case done(existed: Bool?)
  /// The key's versions have changed: this version was created, modified or removed. `isNew` is false if an earlier
  /// attempt made the change, as for `doneBefore`.
  case versioned(VersionRecord, isNew: Bool)
  /// The key's versions do not allow the change.
  case declined(VersionRefusal)
  /// An earlier request with the same idempotency key has stored the current value, so nothing was written.
  case doneBefore
  /// The write's condition does not hold. `exists` says whether the key has a value.
  case refused(exists: Bool)
  /// An earlier request with the same idempotency key has stored a different value, which is current.
  case idempotencyConflict
  /// Nothing was written, because too few owners took part.
  case notWritten
  /// The write is in doubt: it may have taken effect, or may still do so.
  case unknown
  /// The key's owners have changed.
  case moved(mayBeWritten: Bool)
  /// Like `unknown` if `mayBeWritten`, and otherwise like `notWritten`. These owners have no free space for the value.
  case ownersFull([Member], mayBeWritten: Bool)

  /// Returns the report of a write that has reached no quorum.
  package static func undecided(mayBeWritten: Bool, fullOwners: [Member] = []) -> WriteReport {
    guard fullOwners.isEmpty else { return .ownersFull(fullOwners, mayBeWritten: mayBeWritten) }
    return mayBeWritten ? .unknown : .notWritten
  }
}

/// The wire encoding.
extension WriteCommand {
  func write(to writer: inout ByteWriter) {
    writer.write(epoch)
    writer.write(key.bytes)
    registerValue.write(to: &writer)
    writer.write(source.number)
    // The previous release reports full owners only if the second bit is set.
    writer.write(flag: content != nil, hasMore: true)
    content?.write(to: &writer)
    writer.write(conditions)
    writer.write(flag: mayAlreadyBeApplied, hasMore: change != nil)
    change?.write(to: &writer)
  }

  init(reading reader: inout ByteReader) throws(ByteReader.Malformed) {
    epoch = try reader.integer64()
    key = try reader.key()
    registerValue = try RegisterValue(reading: &reader)
    source = Member(try reader.integer16())
    content = try reader.flagAndExtensionBit().flag ? try SmallContent(reading: &reader) : nil
    conditions = try reader.bytes(max: Self.conditionBytesMax)
    let (flag, hasChange) = try reader.flagAndExtensionBit()
    (mayAlreadyBeApplied, change) = (flag, hasChange ? try VersionChange(reading: &reader) : nil)
  }
}

extension WriteReport {
  /// A limit for decoding, far above the number of a key's voters.
  private static let fullOwnersMax = 256

  func write(to writer: inout ByteWriter) {
    switch self {
    case .done(let existed?): Self.write(1, existed, to: &writer)
    case .done(nil): writer.write(UInt8(6))
    case .doneBefore: writer.write(UInt8(7))
    case .idempotencyConflict: writer.write(UInt8(8))
    case .refused(let exists): Self.write(2, exists, to: &writer)
    case .versioned(let record, let isNew):
      Self.write(9, isNew, to: &writer)
      record.write(to: &writer)
    case .declined(let refusal):
      writer.write(UInt8(10))
      writer.write(refusal.rawValue)
    case .notWritten: writer.write(UInt8(3))
    case .unknown: writer.write(UInt8(4))
    case .moved(let mayBeWritten): Self.write(5, mayBeWritten, to: &writer)
    case .ownersFull(let members, let mayBeWritten):
      Self.write(11, mayBeWritten, to: &writer)
      writer.write(members) { $0.write($1.number) }
    }
  }

  private static func write(_ number: UInt8, _ flag: Bool, to writer: inout ByteWriter) {
    writer.write(number)
    writer.write(flag)
  }

  init(reading reader: inout ByteReader) throws(ByteReader.Malformed) {
    switch try reader.byte() {
    case 1: self = .done(existed: try reader.bool())
    case 2: self = .refused(exists: try reader.bool())
    case 3: self = .notWritten
    case 4: self = .unknown
    case 6: self = .done(existed: nil)
    case 7: self = .doneBefore
    case 8: self = .idempotencyConflict
    case 9:
      let isNew = try reader.bool()
      self = .versioned(try VersionRecord(reading: &reader), isNew: isNew)
    case 10:
      guard let refusal = VersionRefusal(rawValue: try reader.byte()) else { throw ByteReader.Malformed("a refusal") }
      self = .declined(refusal)
    case 5: self = .moved(mayBeWritten: try reader.bool())
    case 11:
      let mayBeWritten = try reader.bool()
      let members = try reader.list(max: Self.fullOwnersMax) { reader throws(ByteReader.Malformed) in
        Member(try reader.integer16())
      }
      self = .ownersFull(members, mayBeWritten: mayBeWritten)
    case let other: throw ByteReader.Malformed("the report \(other)")
    }
  }
}
