import Synchronization

/// The rate of a command's most recent large upload, so that only its first files need to try a PUT on a slow link.
final class LastUploadRate: Sendable {
  private let bytesPerSecond = Mutex<Double?>(nil)

  /// Keeps the forecast's rate, if it has measured one.
  func update(from forecast: UploadForecast) {
    if let measured = forecast.bytesPerSecond { bytesPerSecond.withLock { $0 = measured } }
  }

  /// Returns whether a file is expected to take too long for a single PUT. False if no rate is known yet.
  func isTooSlow(for byteCount: Int) -> Bool {
    bytesPerSecond.withLock { $0 }.map { UploadForecast.isTooLong(byteCount, bytesPerSecond: $0) } ?? false
  }
}
