import KVLinux

/// The checksum that ends each entry of the index. LMDB has none, and a wrong bit would be listed and compared for good.
enum IndexSeal {
  private static let byteCount = 4

  /// What reading an entry with a wrong checksum throws.
  static let damage = SystemError.damaged(call: "an entry that is malformed")

  /// The bytes that are stored under a name.
  static func sealed(_ bytes: [UInt8], name: [UInt8]) -> [UInt8] { bytes + checksum(name, bytes[...]) }

  /// What was sealed.
  static func opened(_ bytes: [UInt8], name: [UInt8]) throws(SystemError) -> [UInt8] {
    let content = bytes.dropLast(byteCount)
    guard Array(bytes.suffix(byteCount)) == checksum(name, content) else { throw damage }
    return Array(content)
  }

  /// FNV-1a (Fowler, Noll, Vo) of 32 bits.
  private static func checksum(_ name: [UInt8], _ content: ArraySlice<UInt8>) -> [UInt8] {
    var hash: UInt32 = 0x811c_9dc5
    for byte in name { hash = (hash ^ UInt32(byte)) &* 0x0100_0193 }
    for byte in content { hash = (hash ^ UInt32(byte)) &* 0x0100_0193 }
    return [UInt8(hash >> 24), UInt8(hash >> 16 & 0xFF), UInt8(hash >> 8 & 0xFF), UInt8(hash & 0xFF)]
  }
}
