import KVCluster
import KVCore
import KVHTTP
import KVLinux

/// A change of what is kept beside a value. The value's bytes stay as they are.
package struct FieldsChange: Sendable {
  /// The checksum and the length that the value must have.
  let checksum: ValueChecksum
  let byteCount: Int
  /// What is kept from now on, without digests.
  let fields: ValueFields
  /// The digests that are kept besides. They are not computed: the value must have them already.
  let digests: [StatedDigest.Algorithm]
  /// When the value was stored; nil if it counts as stored now.
  let storedAtNanoseconds: Int64?

  /// Keeps these fields, and digests by these algorithms, beside the value with that checksum and length.
  package init(
    ofValueWith checksum: ValueChecksum, byteCount: Int, to fields: ValueFields, digests: [StatedDigest.Algorithm] = [],
    storedAtNanoseconds: Int64? = nil
  ) {
    (self.checksum, self.byteCount, self.storedAtNanoseconds) = (checksum, byteCount, storedAtNanoseconds)
    (self.fields, self.digests) = (fields, digests)
  }

  /// The fields with those digests that the value has; nil if it lacks one.
  func fields(replacing present: ValueFields) -> ValueFields? {
    let known = StatedDigest.kept(in: present.digests)
    let kept = digests.compactMap { algorithm in known.first { $0.algorithm == algorithm } }
    return kept.count == digests.count ? fields.with(kept) : nil
  }

  /// What is recorded of a value after the change; nil if it is another one or lacks a digest.
  fileprivate func applied(to present: ValueAttribute, _ kept: ValueFields, at ballot: Ballot, _ clock: StampClock)
    -> ChangedFields?
  {
    guard present.checksum == checksum, present.valueBytes == byteCount, let fields = fields(replacing: kept) else {
      return nil
    }
    var attribute = present
    (attribute.ballot, attribute.request) = (ballot, nil)
    attribute.upload = VersionID(member: ballot.member, counter: ballot.counter)
    attribute.committedAtNanoseconds = storedAt(replacing: present, clock)
    return ChangedFields(attribute: attribute, fields: fields)
  }

  /// When the value counts as stored. Clients know times by the second: if they mean that of the value, it keeps its own.
  func storedAt(replacing present: ValueAttribute, _ clock: StampClock) -> Int64 {
    guard let wanted = storedAtNanoseconds else { return clock.nanoseconds }
    let before = present.committedAtNanoseconds
    return HTTPDate(nanosecondsSince1970: before) == HTTPDate(nanosecondsSince1970: wanted) ? before : wanted
  }
}

/// What a change of fields has come to.
package struct ChangedFields: Equatable, Sendable {
  /// What is recorded of the value now.
  package let attribute: ValueAttribute
  /// What is kept beside it now.
  package let fields: ValueFields
}

/// How the fields of a value change without a byte of it being written.
///
/// The attributes of the value's own file are set. First the one with the new version: if the process dies before the second one,
/// the value has its old fields, whole, under a new version, and no client was told that they have changed. The other way round, one
/// version could have two sets of fields, and owners that compare versions would take them for the same.
extension ValueWriter {
  /// Changes what is kept beside a key's value, if the condition holds, durably. Nil if the value must be written anew for that: it is
  /// another one or lacks a digest, or its file has further names, such as a backup's.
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
      let ballot = try StoreError.writing { () throws(SystemError) in try votes.stamp() }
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
        try await awaitReason(of: error, key)
        guard case .outbid = error, outbidCount < Self.outbidMax else { throw error }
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
