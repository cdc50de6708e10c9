import Synchronization

/// The sizes and periods that a simulation shrinks. With its few keys, nearly all of 256 groups would be moved and compared for
/// nothing, and most of a schedule would be spent waiting for leases to end.
package enum Geometry {
  private static let small = Atomic(false)
  private static var isSmall: Bool { small.load(ordering: .relaxed) }

  /// Makes this process use the small geometry. Only a simulation calls it, before anything else.
  package static func shrink() { small.store(true, ordering: .relaxed) }

  /// The bits of a group's number, and also of a slot's place in its group.
  static var slotHalfBits: Int { isSmall ? 3 : 8 }

  /// The least size of each part of a multipart upload but the last, as S3 demands.
  package static var partBytesMin: Int { isSmall ? 5 << 10 : 5 << 20 }

  /// From this size on, a value's copies flow along a chain. For a smaller one the further request costs more than it saves.
  package static var chainedBytesMin: Int { isSmall ? 64 << 10 : 1 << 20 }

  /// How many hosts a node greets each second even if they have just reported.
  package static var greetingsPerRound: Int { isSmall ? 2 : 4 }

  /// How many old versions one visit of expiry removes. A long history must not hold up all other expiry.
  package static var removalsPerVisit: Int { isSmall ? 4 : 128 }

  /// The unit of S3's lifecycle rules.
  package static var lifecycleDaySeconds: Int { isSmall ? 4 : 86_400 }

  /// A long period of background work, on which no value's safety depends.
  package static func period(seconds: Int) -> Duration { .seconds(seconds) / (isSmall ? 10 : 1) }
}
