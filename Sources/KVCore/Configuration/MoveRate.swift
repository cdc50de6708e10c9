/// `MoveRate=`: how fast each disk fetches values that move or are missing.
package enum MoveRate: Equatable, Sendable {
  /// Missing copies are fetched as fast as the hardware allows, and other values at a rate that suits a rotating disk.
  case automatic
  case unlimited
  case limited(bytesPerSecond: Int)

  /// The limit for values that have all their copies.
  package var bytesPerSecondMax: Int? {
    switch self {
    case .automatic: 100 << 20
    case .unlimited: nil
    case .limited(let bytesPerSecond): bytesPerSecond
    }
  }
}
