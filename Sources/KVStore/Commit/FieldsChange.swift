import KVCluster
import KVCore
import KVHTTP
import KVLinux

/// A change of a value's stored headers (its fields) that leaves the value's bytes as they are.
package struct FieldsChange: Sendable {
  /// The checksum and the length that the value must have.
  let checksum: ValueChecksum
  let byteCount: Int
  /// The new fields, without digests.
  let fields: ValueFields
  /// The algorithms whose digests are kept with the new fields. The digests are not computed: the value must already
  /// have them.
  let digests: [StatedDigest.Algorithm]
  /// The storage time to record, in nanoseconds since 1970; nil for the current time.
  let storedAtNanoseconds: Int64?

  /// Creates a change that applies only to the value with the given checksum and length.
  package init(
    ofValueWith checksum: ValueChecksum, byteCount: Int, to fields: ValueFields, digests: [StatedDigest.Algorithm] = [],
    storedAtNanoseconds: Int64? = nil
  ) {
    (self.checksum, self.byteCount, self.storedAtNanoseconds) = (checksum, byteCount, storedAtNanoseconds)
    (self.fields, self.digests) = (fields, digests)
  }

  /// Returns the new fields, including the requested digests from `present`. Returns nil if `present` lacks one of
  /// them.
  func fields(replacing present: ValueFields) -> ValueFields? {
    let known = StatedDigest.storedDigests(in: present.digests)
    let kept = digests.compactMap { algorithm in known.first { $0.algorithm == algorithm } }
    return kept.count == digests.count ? fields.with(kept) : nil
  }

  /// Returns the attribute and fields that a value has after the change. Returns nil if the value has another checksum
  /// or length, or lacks a requested digest.
  fileprivate func applied(to present: ValueAttribute, _ kept: ValueFields, at ballot: Ballot, _ clock: TimestampClock)
    -> ChangedFields?
  {
    guard present.checksum == checksum, present.valueBytes == byteCount, let fields = fields(replacing: kept) else {
      return nil
    }
    var attribute = present
    (attribute.ballot, attribute.requestToken) = (ballot, nil)
    attribute.blob = BlobID(member: ballot.member, counter: ballot.counter)
    attribute.committedAtNanoseconds = storedAt(replacing: present.committedAtNanoseconds, clock)
    return ChangedFields(attribute: attribute, fields: fields)
  }

  /// Returns the storage time to record. Clients know times only to the second, so the value keeps its exact time if
  /// the requested one falls in the same second.
  package func storedAt(replacing before: Int64, _ clock: TimestampClock) -> Int64 {
    guard let wanted = storedAtNanoseconds else { return clock.nanoseconds }
    return HTTPDate(nanosecondsSince1970: before) == HTTPDate(nanosecondsSince1970: wanted) ? before : wanted
  }
}

/// The metadata of a value after a change of its fields.
package struct ChangedFields: Equatable, Sendable {
  /// The value's new attribute.
  package let attribute: ValueAttribute
  /// The value's new stored headers.
  package let fields: ValueFields
}

/// Changing the fields of a value without rewriting its bytes.
///
/// Two attributes of the value's file are set in place, first the one with the new version. If the process dies before
/// it sets the second, the value has its complete old fields under a new version, and no client has seen the change
/// acknowledged. In the opposite order, one version could have two sets of fields, and owners that compare versions
/// would consider them equal.
extension ValueWriter {
  /// Durably changes the fields of a key's value, if the condition holds. Returns nil if the caller must rewrite the
  /// value instead: the value is absent or different, lacks a digest, or has further hard links, such as a backup's.
  package func change(
    _ change: FieldsChange, of key: Key, if condition: WriteCondition = .none, epoch: UInt64 = 0
  ) async throws(StoreError) -> ChangedFields? {
    try files.syncs.checkWritable()
    guard let place = try files.openPlace(of: key) else { return nil }
    let opened = try StoreError.writing { () throws(SystemError) in
      try place.directory.openFile(place.path.fileName)
    }
    guard let file = opened else { return nil }
    let shared = SharedFile(file)
    var outbidCount = 0
    while true {
      let ballot = try StoreError.writing { () throws(SystemError) in try votes.nextSoleOwnerBallot() }
      do throws(StoreError) {
        let made = try changes.change(key, in: place, for: .client(epoch: epoch, ballot: ballot)) {
          () throws(StoreError) in
          try check(condition, in: place)
          return .setFields(shared) { [clock] in change.applied(to: $0, $1, at: ballot, clock) }
        }
        guard let made else { return nil }
        try await changes.makeDurable(made, in: place)
        return made.fields
      } catch {
        try await awaitDurableCause(of: error, key)
        guard case .outbid = error, outbidCount < Self.ballotRetriesMax else { throw error }
        outbidCount += 1
      }
    }
  }
}

extension File {
  func set(_ fields: ValueFields) throws(SystemError) {
    guard !fields.isEmpty else { return try removeAttribute(ValueFields.attributeName) }
    try setAttribute(ValueFields.attributeName, fields.encoded)
  }
}
