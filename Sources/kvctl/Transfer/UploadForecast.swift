/// Measures the rate of an upload, and decides whether a single PUT should give way to a resumable upload. Times are in
/// seconds since the node agreed to receive the bytes.
///
/// A resumable upload is written twice on disks that cannot share blocks, so it pays only if repeating the whole
/// transfer would take long. The web page applies the same rule in `resumable.js`.
struct UploadForecast {
  /// The longest time for which a single PUT may be expected to run.
  private static let putSecondsMax = 30.0
  /// The bytes that are sent before this time are not measured, because they mostly fill buffers.
  private static let warmUpSeconds = 1.0
  /// A PUT is not abandoned before this time, so that a brief stall does not count as a slow link.
  private static let decisionSeconds = 3.0

  private let byteCount: Int
  private(set) var sentBytes = 0
  private var warmUpBytes = 0
  private var seconds = 0.0

  init(byteCount: Int) { self.byteCount = byteCount }

  /// Returns whether sending `byteCount` bytes at this rate takes too long for a single PUT.
  static func isTooLong(_ byteCount: Int, bytesPerSecond: Double) -> Bool {
    Double(byteCount) > bytesPerSecond * putSecondsMax
  }

  /// Records that `count` further bytes have been sent.
  mutating func add(_ count: Int, atSeconds seconds: Double) {
    sentBytes += count
    self.seconds = seconds
    if seconds <= Self.warmUpSeconds { warmUpBytes = sentBytes }
  }

  /// The measured rate, or nil if the transfer has been too short to measure.
  var bytesPerSecond: Double? {
    if seconds >= Self.decisionSeconds { return Double(sentBytes - warmUpBytes) / (seconds - Self.warmUpSeconds) }
    return sentBytes == byteCount && seconds > 0 ? Double(sentBytes) / seconds : nil
  }

  /// Whether the remaining bytes take too long for a single PUT. A PUT that is half done always continues, because
  /// starting again would cost more than it protects.
  var shouldAbandonPut: Bool {
    let remainingBytes = byteCount - sentBytes
    guard remainingBytes > sentBytes, let bytesPerSecond else { return false }
    return Self.isTooLong(remainingBytes, bytesPerSecond: bytesPerSecond)
  }
}
