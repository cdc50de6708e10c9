import Synchronization

/// Sizes and periods that a simulation scales down. A simulation has few keys, so at full scale nearly all of the 256
/// groups would be moved and compared for nothing, and most of a schedule would be spent waiting for leases to expire.
package enum Geometry {
  private static let small = Atomic(false)
  private static var isSmall: Bool { small.load(ordering: .relaxed) }

  /// Switches this process to the small geometry. Only a simulation calls this, and it must do so before anything else.
  package static func useSimulationSizes() { small.store(true, ordering: .relaxed) }

  /// The number of bits in a group's number, and also in a slot's place within its group.
  static var slotHalfBits: Int { isSmall ? 3 : 8 }

  /// The minimum size that S3 requires of each part of a multipart upload except the last.
  package static var partBytesMin: Int { isSmall ? 5 << 10 : 5 << 20 }

  /// The minimum size for which copies are sent along a chain. For a smaller value, the extra request costs more than
  /// it saves.
  package static var chainedBytesMin: Int { isSmall ? 64 << 10 : 1 << 20 }

  /// The maximum number of an upload's bytes that its coordinator holds. They cover the bytes in flight along a chain.
  package static var uploadWindowBytes: Int { isSmall ? 128 << 10 : 8 << 20 }

  /// The number of hosts to which a node sends a heartbeat each second, even if they have just reported.
  package static var heartbeatsPerRound: Int { isSmall ? 2 : 4 }

  /// The maximum number of old versions that expiry removes in one visit, so that a long history cannot delay all other
  /// expiry.
  package static var removalsPerVisit: Int { isSmall ? 4 : 128 }

  /// The unit of S3's lifecycle rules.
  package static var lifecycleDaySeconds: Int { isSmall ? 4 : 86_400 }

  /// Returns the period of a slow background task, scaled down in a simulation. The safety of values must not depend on
  /// it.
  package static func period(seconds: Int) -> Duration { .seconds(seconds) / (isSmall ? 10 : 1) }
}
