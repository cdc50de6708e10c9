import KVLinux

/// The checksum at the end of each index entry. LMDB has no checksums, so a flipped bit would otherwise corrupt
/// listings and comparisons permanently.
enum IndexEntryChecksum {
  private static let byteCount = 4

  /// The error for an entry with a wrong checksum.
  static let mismatchError = SystemError.damaged(call: "an entry that is malformed")

  /// Returns `bytes` followed by the checksum of the name and the bytes.
  static func appendingChecksum(_ bytes: [UInt8], name: [UInt8]) -> [UInt8] { bytes + checksum(name, bytes[...]) }

  /// Verifies and removes the checksum that `appendingChecksum` has appended.
  static func verifiedContent(_ bytes: [UInt8], name: [UInt8]) throws(SystemError) -> [UInt8] {
    let content = bytes.dropLast(byteCount)
    guard Array(bytes.suffix(byteCount)) == checksum(name, content) else { throw mismatchError }
    return Array(content)
  }

  /// Computes the 32-bit FNV-1a (Fowler, Noll, Vo) hash of the name and the content.
  private static func checksum(_ name: [UInt8], _ content: ArraySlice<UInt8>) -> [UInt8] {
    var hash: UInt32 = 0x811c_9dc5
    for byte in name { hash = (hash ^ UInt32(byte)) &* 0x0100_0193 }
    for byte in content { hash = (hash ^ UInt32(byte)) &* 0x0100_0193 }
    return [UInt8(hash >> 24), UInt8(hash >> 16 & 0xFF), UInt8(hash >> 8 & 0xFF), UInt8(hash & 0xFF)]
  }
}
