/// The number of bytes that one stored file counts against the quotas of a client key's prefixes.
package struct Charge: Equatable, Sendable {
  /// The minimum charge, which makes a quota limit the number of values too.
  package static let bytesMin = 4096

  package let key: [UInt8]
  package let bytes: Int

  package init(key: [UInt8], bytes: Int) {
    (self.key, self.bytes) = (key, min(max(bytes, Self.bytesMin), PrefixQuota.byteCounts.upperBound))
  }

  /// Creates the charge for a value, an old version, a delete marker or the record of a multipart upload. A part list
  /// is charged the length of its whole value.
  package init?(_ listed: ListedValue) {
    guard let key = Self.clientKey(in: listed.key) else { return nil }
    self.init(key: key, bytes: listed.wholeValueEntry.byteCount)
  }

  /// Creates the charge for a part of a multipart upload. Returns nil if the part does not record its value's key.
  package init?(part head: ValueHead) {
    guard let key = head.fields.valueKey else { return nil }
    self.init(key: key.bytes, bytes: (head.wholeValueHead ?? head).byteCount)
  }

  /// Creates the charge for an unfinished resumable upload. Its parts are not charged individually, because a part does
  /// not show whether a part list already accounts for it.
  package init?(_ record: UploadRecord) {
    guard record.isUnfinished else { return nil }
    self.init(key: record.key.bytes, bytes: record.parts.reduce(Self.bytesMin) { $0 &+ $1.offsets.count })
  }

  /// Returns the client's key that a stored key belongs to, or nil if the stored key does not reveal it.
  package static func clientKey(in name: [UInt8]) -> [UInt8]? {
    guard Key.isReserved(name) else { return name }
    if name.starts(with: Key.oldVersionsPrefix) { return Key.unescaped(oldVersionsName: name) }
    guard name.starts(with: Key.multipartPrefix) else { return nil }
    let rest = name.dropFirst(Key.multipartPrefix.count)
    return rest.lastIndex(of: 0).map { Array(rest[..<$0]) }
  }

  /// Returns the prefixes of all stored keys that may be charged to `prefix`.
  package static func storedPrefixes(of prefix: [UInt8]) -> [[UInt8]] {
    [prefix, Key.oldVersionsPrefix(below: prefix), Key.multipartPrefix + prefix, Key.explicitSlotPrefix]
  }
}

extension ValueRequest {
  /// The client's key to which this write is charged; nil if no quota can refuse the write. Quotas are enforced by the
  /// host that receives the request from the client.
  package var chargedKey: [UInt8]? {
    // Except for a follower's writes, only tag changes and the values of a joining host state their time.
    let isStoredAlready = options.storedAtNanoseconds != nil && !isFromFollower
    guard operation == .put, relayMark == nil, !isStoredAlready else { return nil }
    return key.explicitSlot == nil ? Charge.clientKey(in: key.bytes) : options.fields.valueKey?.bytes
  }
}
