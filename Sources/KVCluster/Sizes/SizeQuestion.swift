import KVCore

/// A question to one disk for its sums of some prefixes.
package struct SizeQuestion: Hashable, Sendable {
  /// With the most members, the answer for so many prefixes is still below `NodeAnswer.writtenBytesMax`.
  package static let prefixesMax = 32

  package let layoutVersion: UInt64
  /// Another disk may have this one's name by now.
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

/// The bytes of a prefix, divided by the first owners of their slots.
package struct OwnerSums: Hashable, Sendable {
  private static let byteCounts = 0...PrefixSize.byteCounts.upperBound

  private(set) var bytes: [Member: Int] = [:]

  package init() {}

  /// Sums are clamped only when they are read, so that taking a charge out always undoes adding it.
  package subscript(owner: Member) -> Int { min(max(bytes[owner] ?? 0, 0), Self.byteCounts.upperBound) }

  package var totalBytes: Int { bytes.keys.reduce(0) { min($0 + self[$1], Self.byteCounts.upperBound) } }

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
