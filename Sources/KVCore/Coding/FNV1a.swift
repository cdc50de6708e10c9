/// The 64-bit Fowler-Noll-Vo hash (FNV-1a). It gives the same result in every process, but does not resist deliberate
/// collisions.
package enum FNV1a {
  package static func hash(_ bytes: some Sequence<UInt8>) -> UInt64 {
    bytes.reduce(0xcbf2_9ce4_8422_2325) { ($0 ^ UInt64($1)) &* 0x100_0000_01b3 }
  }

  /// Hashes each number as 8 little-endian bytes.
  package static func hash(numbers: some Sequence<UInt64>) -> UInt64 {
    hash(numbers.lazy.flatMap { number in (0..<8).lazy.map { UInt8(truncatingIfNeeded: number >> (8 * $0)) } })
  }
}
