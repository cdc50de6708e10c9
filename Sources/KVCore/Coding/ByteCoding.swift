/// Serializes numbers, strings and lists in the binary format of peer messages and stored files. Integers are
/// big-endian, and every item of variable length is preceded by its length.
package struct ByteWriter: Sendable {
  package private(set) var bytes: [UInt8] = []

  /// Reserves enough capacity for most messages.
  package init() { bytes.reserveCapacity(192) }

  package mutating func write(_ value: UInt8) { bytes.append(value) }

  package mutating func write(_ value: Bool) { bytes.append(value ? 1 : 0) }

  package mutating func write(_ value: UInt16) { write(UInt64(value), byteCount: 2) }

  package mutating func write(_ value: UInt32) { write(UInt64(value), byteCount: 4) }

  package mutating func write(_ value: UInt64) { write(value, byteCount: 8) }

  package mutating func write(_ value: Int64) { write(UInt64(bitPattern: value)) }

  private mutating func write(_ value: UInt64, byteCount: Int) {
    bytes.append(addingCapacity: byteCount) { bytes in
      for index in (0..<byteCount).reversed() { bytes.append(UInt8(truncatingIfNeeded: value >> (8 * index))) }
    }
  }

  /// Writes the bytes preceded by their count, which must not exceed the limit that the reader applies.
  package mutating func write(_ value: [UInt8]) {
    write(UInt32(value.count))
    bytes += value
  }

  package mutating func write(_ value: String) { write(Array(value.utf8)) }

  package mutating func write<Element>(_ list: [Element], _ each: (inout ByteWriter, Element) -> Void) {
    write(UInt32(list.count))
    for element in list { each(&self, element) }
  }

  package mutating func write<Wrapped>(_ optional: Wrapped?, _ some: (inout ByteWriter, Wrapped) -> Void) {
    write(optional != nil)
    if let optional { some(&self, optional) }
  }

  package mutating func write(_ value: Ballot) {
    write(value.counter)
    write(value.member.number)
  }

  package mutating func write(_ value: BlobID) {
    write(value.member.number)
    write(value.counter)
  }

  package mutating func write(_ value: ValueChecksum) {
    write(value.high)
    write(value.low)
  }
}

/// Deserializes the output of a `ByteWriter`, treating it as untrusted input.
package struct ByteReader: Sendable {
  /// The error for input that is not a valid encoding.
  package struct Malformed: Error, Equatable, CustomStringConvertible {
    package let description: String

    package init(_ description: String) { self.description = description }
  }

  private let all: [UInt8]
  /// The offsets of the unread bytes.
  private var rest: Range<Int>

  package init(_ bytes: [UInt8]) { (all, rest) = (bytes, bytes.indices) }

  /// Fails unless everything has been read.
  package func end() throws(Malformed) {
    guard rest.isEmpty else { throw Malformed("\(rest.count) bytes too many") }
  }

  package mutating func byte() throws(Malformed) -> UInt8 { UInt8(try integer(byteCount: 1)) }

  package mutating func bool() throws(Malformed) -> Bool {
    switch try byte() {
    case 0: return false
    case 1: return true
    case let other: throw Malformed("\(other) where 0 or 1 belongs")
    }
  }

  package mutating func integer16() throws(Malformed) -> UInt16 { UInt16(try integer(byteCount: 2)) }

  package mutating func integer32() throws(Malformed) -> UInt32 { UInt32(try integer(byteCount: 4)) }

  package mutating func integer64() throws(Malformed) -> UInt64 { try integer(byteCount: 8) }

  package mutating func signed64() throws(Malformed) -> Int64 { Int64(bitPattern: try integer64()) }

  /// Reads a length-prefixed byte array of at most `max` bytes.
  package mutating func bytes(max: Int) throws(Malformed) -> [UInt8] {
    let count = Int(try integer32())
    guard count <= max else { throw Malformed("\(count) bytes where at most \(max) belong") }
    return Array(all[try consume(count)])
  }

  /// Reads a UTF-8 string of at most `max` bytes.
  package mutating func text(max: Int) throws(Malformed) -> String {
    guard let text = String(validating: try bytes(max: max), as: UTF8.self) else {
      throw Malformed("a text that is not UTF-8")
    }
    return text
  }

  /// Reads a list of at most `max` elements.
  package mutating func list<Element>(
    max: Int, _ each: (inout ByteReader) throws(Malformed) -> Element
  ) throws(Malformed) -> [Element] {
    let count = Int(try integer32())
    guard count <= max else { throw Malformed("\(count) entries where at most \(max) belong") }
    var list: [Element] = []
    for _ in 0..<count { list.append(try each(&self)) }
    return list
  }

  package mutating func optional<Wrapped>(
    _ some: (inout ByteReader) throws(Malformed) -> Wrapped
  ) throws(Malformed) -> Wrapped? {
    try bool() ? try some(&self) : nil
  }

  /// Reads a counter. Rejects values so high that further increments could overflow.
  package mutating func count() throws(Malformed) -> UInt64 {
    let count = try integer64()
    guard count <= Self.countMax else { throw Malformed("the number \(count)") }
    return count
  }

  /// Large enough for a time in microseconds until the year 148,000.
  private static let countMax: UInt64 = 1 << 62

  /// Reads and validates a host name.
  package mutating func hostName() throws(Malformed) -> String {
    let text = try text(max: NodeName.bytesMax)
    do throws(SettingError) { return try NodeName.parse(text) } catch { throw Malformed("a name that is not a host's") }
  }

  /// Reads and validates the name of a host or of one of its disks.
  package mutating func memberName() throws(Malformed) -> String {
    let text = try text(max: NodeName.bytesMax + 3)
    guard MemberName.isValid(text) else { throw Malformed("a name that is not a host's") }
    return text
  }

  package mutating func ballot() throws(Malformed) -> Ballot {
    let counter = try count()
    return Ballot(counter: counter, member: Member(try integer16()))
  }

  package mutating func blobID() throws(Malformed) -> BlobID {
    let member = Member(try integer16())
    return BlobID(member: member, counter: try integer64())
  }

  package mutating func checksum() throws(Malformed) -> ValueChecksum {
    let high = try integer64()
    return ValueChecksum(high: high, low: try integer64())
  }

  private mutating func integer(byteCount: Int) throws(Malformed) -> UInt64 {
    var number: UInt64 = 0
    for offset in try consume(byteCount) { number = number << 8 | UInt64(all[offset]) }
    return number
  }

  private mutating func consume(_ count: Int) throws(Malformed) -> Range<Int> {
    guard rest.count >= count else { throw Malformed("it is cut off") }
    defer { rest = rest.dropFirst(count) }
    return rest.prefix(count)
  }
}

/// Encodes a flag in one byte with a second bit, which announces additional fields at the end.
extension ByteWriter {
  package mutating func write(flag: Bool, hasMore: Bool) { write(UInt8((flag ? 1 : 0) | (hasMore ? 2 : 0))) }
}

extension ByteReader {
  package mutating func flagAndExtensionBit() throws(Malformed) -> (flag: Bool, hasMore: Bool) {
    let bits = try byte()
    guard bits < 4 else { throw Malformed("\(bits) where 0 to 3 belongs") }
    return (bits & 1 != 0, bits & 2 != 0)
  }
}

extension Array<UInt8> {
  /// Returns cryptographically secure random bytes (getrandom(2)).
  package static func random(count: Int) -> [UInt8] {
    var word: UInt64 = 0
    return (0..<count).map { index in
      // Each random word costs a system call, so all eight of its bytes are used.
      word = index.isMultiple(of: 8) ? .random(in: .min ... .max) : word >> 8
      return UInt8(truncatingIfNeeded: word)
    }
  }
}
