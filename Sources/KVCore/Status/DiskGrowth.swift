/// Samples of a disk's used space over the last month, which predict when the disk will be full.
package struct DiskGrowth: Equatable, Sendable {
  private struct Sample: Equatable {
    let seconds: Int
    let usedBytes: Int
  }

  /// The interval between samples. One month of samples is kept.
  private static let intervalSeconds = 6 * 3600
  private static let samplesMax = 120
  private static let daySeconds = 24 * 3600
  /// Samples that span less than two days are too noisy for a prediction.
  private static let spanSecondsMin = 2 * daySeconds
  private static let title = "kvnode growth 1"

  /// The maximum size of `text`.
  package static let bytesMax = 8 << 10

  /// The samples, oldest first.
  private var samples: [Sample] = []

  package init() {}

  /// Records a sample if the previous one is old enough, and returns whether it did. Times are seconds since 1970.
  package mutating func addSample(usedBytes: Int, at seconds: Int) -> Bool {
    // Discards samples from the future, in case the clock was set back.
    samples.removeAll { $0.seconds > seconds }
    if let last = samples.last, seconds - last.seconds < Self.intervalSeconds { return false }
    samples.append(Sample(seconds: seconds, usedBytes: usedBytes))
    samples.removeFirst(max(0, samples.count - Self.samplesMax))
    return true
  }

  /// Estimates by least squares the number of days until `freeBytes` are used up. Returns nil if there is too little
  /// data, or if that is not expected within ten years.
  package func days(untilUsed freeBytes: Int) -> Int? {
    guard let first = samples.first, let last = samples.last, last.seconds - first.seconds >= Self.spanSecondsMin else {
      return nil
    }
    let days = samples.map { Double($0.seconds - first.seconds) / Double(Self.daySeconds) }
    let bytes = samples.map { Double($0.usedBytes - first.usedBytes) }
    let count = Double(samples.count)
    let (meanDay, meanBytes) = (days.reduce(0, +) / count, bytes.reduce(0, +) / count)
    let covariance = zip(days, bytes).reduce(0) { $0 + ($1.0 - meanDay) * ($1.1 - meanBytes) }
    let variance = days.reduce(0) { $0 + ($1 - meanDay) * ($1 - meanDay) }
    let bytesPerDay = covariance / variance
    guard bytesPerDay > 0, Double(max(freeBytes, 0)) / bytesPerDay < 3650 else { return nil }
    return Int(Double(max(freeBytes, 0)) / bytesPerDay)
  }

  /// The samples in the file format that docs/internals/formats.md specifies.
  package var text: String {
    samples.reduce(into: "\(Self.title)\n") { $0 += "\($1.seconds) \($1.usedBytes)\n" }
  }

  /// Parses the format of `text`. Returns nil for invalid input.
  package init?(parsing text: String) {
    var lines = text.split(separator: "\n", omittingEmptySubsequences: false)
    guard lines.first == Self.title[...], lines.popLast() == "", lines.count <= Self.samplesMax + 1 else { return nil }
    for line in lines.dropFirst() {
      let words = line.split(separator: " ", omittingEmptySubsequences: false).map { Int(decimalDigits: String($0)) }
      guard words.count == 2, let seconds = words[0], let usedBytes = words[1], seconds > samples.last?.seconds ?? -1
      else { return nil }
      samples.append(Sample(seconds: seconds, usedBytes: usedBytes))
    }
  }
}
