import KVCore

/// A request for the number of bytes that one disk stores below some prefixes.
package struct PrefixSumsRequest: Hashable, Sendable {
  /// The maximum number of prefixes in a request. It keeps the response below `PeerResponse.writtenBytesMax` even with
  /// the maximum number of members.
  package static let prefixesMax = 32

  package let layoutVersion: UInt64
  /// The member that the request is meant for. Another disk may have taken over its name.
  package let member: Member
  package let prefixes: [[UInt8]]

  package init(layoutVersion: UInt64, member: Member, prefixes: [[UInt8]]) {
    (self.layoutVersion, self.member, self.prefixes) = (layoutVersion, member, prefixes)
  }

  func write(to writer: inout ByteWriter) {
    writer.write(layoutVersion)
    writer.write(member.number)
    writer.write(prefixes) { $0.write($1) }
  }

  init(reading reader: inout ByteReader) throws(ByteReader.Malformed) {
    (layoutVersion, member) = (try reader.integer64(), Member(try reader.integer16()))
    prefixes = try reader.list(max: Self.prefixesMax) { reader throws(ByteReader.Malformed) in
      try reader.bytes(max: Key.bytesMax)
    }
  }
}

/// The bytes below a prefix, broken down by the first owners of their slots.
package struct OwnerSums: Hashable, Sendable {
  private static let validByteCounts = 0...PrefixQuota.byteCounts.upperBound

  private(set) var bytes: [Member: Int] = [:]

  package init() {}

  /// The sum for `owner`. Sums are clamped only when they are read, so that subtracting a charge always undoes adding
  /// it.
  package subscript(owner: Member) -> Int { min(max(bytes[owner] ?? 0, 0), Self.validByteCounts.upperBound) }

  package var totalBytes: Int { bytes.keys.reduce(0) { min($0 + self[$1], Self.validByteCounts.upperBound) } }

  package mutating func add(_ byteCount: Int, to owner: Member) {
    let sum = bytes[owner, default: 0] &+ byteCount
    bytes[owner] = sum == 0 ? nil : sum
  }

  mutating func raise(_ owner: Member, to byteCount: Int) { if byteCount > self[owner] { bytes[owner] = byteCount } }

  func write(to writer: inout ByteWriter) {
    writer.write(bytes.sorted { $0.key < $1.key }) { writer, sum in
      writer.write(sum.key.number)
      writer.write(Int64(sum.value))
    }
  }

  init(reading reader: inout ByteReader) throws(ByteReader.Malformed) {
    let sums = try reader.list(max: Int(UInt16.max)) { reader throws(ByteReader.Malformed) in
      (owner: Member(try reader.integer16()), bytes: Int(try reader.signed64()))
    }
    guard zip(sums, sums.dropFirst()).allSatisfy({ $0.owner < $1.owner }) else {
      throw ByteReader.Malformed("sums in no order")
    }
    bytes = Dictionary(uniqueKeysWithValues: sums)
  }
}
