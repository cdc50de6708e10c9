import KVCore
import KVLinux

/// The keys that clients use, by their numbers.
enum Keys {
  static let bucket = "bucket"
  static let all = 0..<7
  /// The clients use these all the time, and each request mends what an owner has missed.
  static let hot = 0..<4
  /// These are written seldom, and read only after faults.
  static let cold = hot.upperBound..<all.upperBound

  /// Two are so long that their files lie in directories of their own.
  static func name(_ key: Int) -> String {
    "\(bucket)/key\(key)" + String(repeating: "-", count: key % 3 == 2 ? 240 : 0)
  }
}

/// The values that clients store, by their numbers.
enum Values {
  /// Every other value is so large that its bytes go to its owners by themselves.
  static func isLarge(_ value: Int) -> Bool { value % 2 == 0 }

  /// No two kilobytes of it are the same, so that parts in the wrong order show. No flipped bit makes it another value.
  static func bytes(of value: Int) -> [UInt8] {
    var bytes = Array("\(value) \(value) ".utf8)
    for block in 0..<(isLarge(value) ? 70 : 0) {
      bytes += [UInt8](repeating: UInt8(truncatingIfNeeded: value + block), count: 1000)
    }
    return bytes
  }

  /// Nil for bytes that no client has stored.
  static func value(of bytes: [UInt8]) -> Int? {
    let value = Int(String(decoding: bytes.prefix(8).prefix { $0 != UInt8(ascii: " ") }, as: UTF8.self))
    return value.flatMap { checksum(of: Self.bytes(of: $0)) == checksum(of: bytes) ? $0 : nil }
  }

  static func tag(of value: Int) -> String { checksum(of: bytes(of: value)).entityTag }

  static func checksum(of bytes: [UInt8]) -> ValueChecksum {
    let checksum = Checksum()
    bytes.withBytes { checksum.update($0) }
    return checksum.value
  }
}
