import KVCore
import KVHTTP

/// Inputs at the limits of stored records.
extension SeededGenerator {
  /// Each alphabet makes bytes, Unicode scalars and characters differ in another way.
  private static let alphabets: [[Unicode.Scalar]] = [
    ["a"], ["\u{20D0}"], ["\u{1D165}"], ["😀"], ["\u{1}", "\\", "\u{200D}"],
    ["e", "\u{301}", "é", "日", "😀", "\u{1D165}", "\u{600}", " ", "\r", "\n", "&", "=", "%", "*", "\\", "\""],
  ]

  package mutating func pick<Element>(_ elements: [Element]) -> Element {
    elements[Int.random(in: elements.indices, using: &self)]
  }

  /// Returns a number in the range, which is one of its bounds in most cases.
  package mutating func extreme<Number: FixedWidthInteger>(in range: ClosedRange<Number>) -> Number {
    let any = Number.random(in: range, using: &self)
    return pick([range.lowerBound, range.upperBound, range.upperBound, any])
  }

  /// Returns a text with combining marks, 4-byte characters, control characters or separators.
  package mutating func text(scalarCount: Int) -> String {
    let alphabet = pick(Self.alphabets)
    return String(String.UnicodeScalarView((0..<scalarCount).map { _ in pick(alphabet) }))
  }

  /// Like `text(scalarCount:)`, but with exactly that many bytes.
  package mutating func text(byteCount: Int) -> String {
    var (bytes, alphabet) = ([UInt8](), pick(Self.alphabets))
    while bytes.count < byteCount {
      let next = pick(alphabet).utf8
      if bytes.count + next.count <= byteCount { bytes += next } else { alphabet = ["z"] }
    }
    return String(decoding: bytes, as: UTF8.self)
  }

  /// Returns a client's key, which often has the maximum length, and is not always UTF-8.
  package mutating func extremeKey() throws -> Key {
    var bytes = Array(text(byteCount: extreme(in: 1...Key.bytesMax)).utf8)
    if once(in: 4) { bytes[bytes.count - 1] = pick([0, 0x80, 0xFF]) }
    return try Key(bytes)
  }

  package mutating func extremeTime() -> Int64 { extreme(in: 0...253_402_300_799_999) }

  package mutating func extremeBallot() -> Ballot {
    Ballot(counter: extreme(in: 0...1 << 62), member: Member(extreme(in: 0...UInt16.max)))
  }

  package mutating func checksum() -> ValueChecksum { ValueChecksum(high: next(), low: next()) }

  /// Returns a version record with all optional fields.
  package mutating func longestVersionRecord() -> VersionRecord {
    var record = VersionRecord(number: VersionID(extremeBallot()), storedAtMilliseconds: extremeTime())
    (record.nullNumber, record.replacedAtMilliseconds) = (VersionID(extremeBallot()), extremeTime())
    record.writer = VersionWriter(tokenName: text(byteCount: 64))
    record.lock = VersionLock(VersionLock.Retention(.compliance, untilMilliseconds: extremeTime()), hasLegalHold: true)
    return record
  }

  /// Returns stored headers that fill their attribute with multi-byte text.
  package mutating func largestFields() throws -> ValueFields {
    let type = String(repeating: pick(["é", "😀", "\u{20D0}"]), count: 60)
    let start = Array("text/\(type)\r\nKvnode-Meta-A: \(type)".utf8)
    let bytes =
      start + Array(repeating: pick([0x61, 0x80, 0xFF]), count: ValueFields.attributeBytesMax - start.count - 2)
    return try ValueFields(.parse(section: Array("Content-Type: ".utf8) + bytes + "\r\n".utf8))
  }
}
