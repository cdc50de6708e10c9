import KVCore

/// The pseudorandom number that a member draws for a slot in rendezvous hashing, before weighting: −log2 of a number
/// that is uniformly distributed over (0, 1).
///
/// Only integer arithmetic is used. The logarithms of two C libraries may differ in the last bit, which is enough for
/// two nodes to choose different owners for a slot. docs/internals/placement.md has the formula.
package enum RendezvousDraw {
  /// The number of fractional bits in a draw. The product of a draw and a 24-bit weight then fits in 64 bits.
  package static let fractionBits = 34
  /// The highest possible draw: −log2 of 2^−64, the smallest input.
  package static let highest: UInt64 = 64 << UInt64(fractionBits)

  private static let one: UInt64 = 1 << UInt64(fractionBits)
  private static let cellBits: UInt64 = 10
  private static let restBits: UInt64 = 32

  /// log2(1 + i / 1024) for i from 0 through 1024, rounded down to 34 fractional bits.
  static let logarithms: [UInt64] = (0...1024).map { logarithm(ofMantissa: (1024 + $0) << 53) }

  /// Returns the draw of the member with `seed` for a slot. It is at least 1, and a lower draw is better.
  package static func draw(seed: UInt64, slot: Slot) -> UInt64 {
    negativeLogarithm(of: mix(seed &+ UInt64(slot.number) &* 0x9e37_79b9_7f4a_7c15) | 1)
  }

  /// The finalizer of MurmurHash3 (Appleby), which spreads each bit over all 64.
  static func mix(_ value: UInt64) -> UInt64 {
    var mixed = value
    mixed = (mixed ^ (mixed &>> 33)) &* 0xff51_afd7_ed55_8ccd
    mixed = (mixed ^ (mixed &>> 33)) &* 0xc4ce_b9fe_1a85_ec53
    return mixed ^ (mixed &>> 33)
  }

  /// Returns −log2(odd / 2^64) with 34 fractional bits.
  ///
  /// The leading zeros give the integer part. Ten of the remaining bits select a cell of the table, and the next 32
  /// interpolate linearly within it. The line is below the curve by at most 2^−20 / (8 ln 2), which is less than 2^−22.
  /// The line never decreases, and adjacent cells meet, so a larger input never has a larger draw.
  static func negativeLogarithm(of odd: UInt64) -> UInt64 {
    let zeros = UInt64(truncatingIfNeeded: odd.leadingZeroBitCount)
    let mantissa = odd &<< zeros
    let cell = Int(truncatingIfNeeded: mantissa &>> (63 &- cellBits)) & 1023
    let rest = (mantissa &>> (63 &- cellBits &- restBits)) & 0xffff_ffff
    let low = logarithms[cell]
    let rise = logarithms[cell &+ 1] &- low
    return (zeros &+ 1) &* one &- low &- ((rise &* rest) &>> restBits)
  }

  /// Computes log2(mantissa / 2^63) bit by bit. Squaring a number doubles its logarithm, which moves the next bit
  /// before the binary point, and halving the number removes that bit. Pass 0 for 2^64, which a mantissa cannot hold.
  ///
  /// Each squaring loses less than 2^−62 of the number, and each later one doubles that error, so the total is less
  /// than 2^−26 of the last bit. No table entry is that close above a multiple of the last bit, except the first, which
  /// is exact. So all entries match docs/internals/placement.md; the tests compare their sum with an independent
  /// implementation.
  private static func logarithm(ofMantissa mantissa: UInt64) -> UInt64 {
    guard mantissa != 0 else { return one }
    var number = mantissa
    var bits: UInt64 = 0
    for _ in 0..<fractionBits {
      let square = number.multipliedFullWidth(by: number)
      let isTwoOrMore = square.high >> 63 == 1
      number = isTwoOrMore ? square.high : square.high << 1 | square.low >> 63
      bits = bits << 1 | (isTwoOrMore ? 1 : 0)
    }
    return bits
  }
}
