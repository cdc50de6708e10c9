/// The bytes that one stored file adds to the use of the prefixes of a client's key.
package struct Charge: Equatable, Sendable {
  /// The least charge, so that a size limits the number of values too.
  package static let bytesMin = 4096

  package let key: [UInt8]
  package let bytes: Int

  package init(key: [UInt8], bytes: Int) {
    (self.key, self.bytes) = (key, min(max(bytes, Self.bytesMin), PrefixSize.byteCounts.upperBound))
  }

  /// That of a value, an old version, a marker or the record of a multipart upload. A list of parts has its value's length.
  package init?(_ listed: ListedValue) {
    guard let key = Self.clientKey(in: listed.key) else { return nil }
    self.init(key: key, bytes: listed.whole.byteCount)
  }

  /// That of a part of a multipart upload; nil if it does not name its key.
  package init?(part head: ValueHead) {
    guard let key = head.fields.valueKey else { return nil }
    self.init(key: key.bytes, bytes: (head.whole ?? head).byteCount)
  }

  /// That of a resumable upload. Its parts have none, since they cannot tell whether a list stands for them by now.
  package init?(_ record: UploadRecord) {
    guard record.isUnfinished else { return nil }
    self.init(key: record.key.bytes, bytes: record.parts.reduce(Self.bytesMin) { $0 &+ $1.offsets.count })
  }

  /// The client's key that a stored key stands for, if its name shows that.
  package static func clientKey(in name: [UInt8]) -> [UInt8]? {
    guard Key.isReserved(name) else { return name }
    if name.starts(with: Key.oldVersionsPrefix) { return Key.unescaped(oldVersionsName: name) }
    guard name.starts(with: Key.multipartPrefix) else { return nil }
    let rest = name.dropFirst(Key.multipartPrefix.count)
    return rest.lastIndex(of: 0).map { Array(rest[..<$0]) }
  }

  /// The beginnings of all stored keys that may be charged to a prefix.
  package static func storedPrefixes(of prefix: [UInt8]) -> [[UInt8]] {
    [prefix, Key.oldVersionsPrefix(below: prefix), Key.multipartPrefix + prefix, Key.placedPrefix]
  }
}

extension ValueRequest {
  /// The client's key to which this write is charged; nil if no size can refuse it. The host that the client has asked decides.
  package var chargedKey: [UInt8]? {
    // Only changed tags, and the values that a joining host brings, keep their time without a follower.
    let isStoredAlready = options.storedAtNanoseconds != nil && !isOfFollower
    guard operation == .put, relayed == nil, !isStoredAlready else { return nil }
    return key.namedSlot == nil ? Charge.clientKey(in: key.bytes) : options.fields.valueKey?.bytes
  }
}
