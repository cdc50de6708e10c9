/// Keeps a connection whose other end is always ready from holding its thread for good: a turn ends after so long a
/// time or so many bytes, whichever comes first.
package struct TimeSlice {
  private static let bytesMax = 8 << 20

  private var bytes = 0

  /// A turn that begins now.
  package init() {}

  /// Counts what was moved, and lets others go first when it is enough.
  @inline(__always)
  nonisolated(nonsending) package mutating func moved(_ byteCount: Int) async {
    bytes += byteCount
    if bytes >= Self.bytesMax || IOExecutor.turnIsOver { await end() }
  }

  nonisolated(nonsending) private mutating func end() async {
    bytes = 0
    await IOExecutor.pause()
  }
}
