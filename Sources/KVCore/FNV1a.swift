/// The hash of Fowler, Noll and Vo, in 64 bits. It is the same in every process, and does not withstand contrived collisions.
package enum FNV1a {
  package static func hash(_ bytes: some Sequence<UInt8>) -> UInt64 {
    bytes.reduce(0xcbf2_9ce4_8422_2325) { ($0 ^ UInt64($1)) &* 0x100_0000_01b3 }
  }

  /// Of numbers, each in 8 bytes.
  package static func hash(numbers: some Sequence<UInt64>) -> UInt64 {
    hash(numbers.lazy.flatMap { number in (0..<8).lazy.map { UInt8(truncatingIfNeeded: number >> (8 * $0)) } })
  }
}
