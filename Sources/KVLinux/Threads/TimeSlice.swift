/// Prevents a connection that never has to wait from monopolizing its thread. A time slice ends after a fixed time or
/// number of bytes, whichever comes first.
package struct TimeSlice {
  private static let bytesMax = 8 << 20

  private var bytes = 0

  package init() {}

  /// Counts transferred bytes, and lets other tasks run if the time slice is used up.
  @inline(__always)
  nonisolated(nonsending) package mutating func moved(_ byteCount: Int) async {
    bytes += byteCount
    if bytes >= Self.bytesMax || IOExecutor.isTimeSliceOver { await end() }
  }

  nonisolated(nonsending) private mutating func end() async {
    bytes = 0
    await IOExecutor.pause()
  }
}
