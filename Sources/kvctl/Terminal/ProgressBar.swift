import KVCore
import KVLinux

/// Shows the progress of a transfer on standard error, if that is a terminal. An instance must be used by one task at a
/// time.
final class ProgressBar {
  private static let period = Duration.milliseconds(100)
  /// Carriage return, then "erase to the end of the line" (ECMA-48 EL).
  private static let lineStart = "\r\u{1B}[K"

  /// The expected total number of bytes, if known.
  var totalBytes: Int?
  private let isShown: Bool
  /// The text that describes the transfer.
  var label: String
  /// The number of bytes transferred so far.
  private(set) var doneBytes = 0
  private var start = Instant.now
  private var shownAt: Instant?
  private var meter = RateMeter()

  /// A bar that is never shown.
  static var none: ProgressBar { ProgressBar("", isWanted: false) }

  /// Creates a bar that appears only after the transfer has run for a moment.
  init(_ label: String, isWanted: Bool) {
    self.label = label
    isShown = isWanted && Terminal.isStandardError
  }

  /// Restarts the bar for another transfer, of which `doneBytes` may already be done.
  func begin(_ label: String, totalBytes: Int? = nil, doneBytes: Int = 0) {
    self.label = label
    self.totalBytes = totalBytes
    self.doneBytes = doneBytes
    start = .now
    meter = RateMeter()
    meter.record(bytes: doneBytes, atSeconds: 0)
  }

  /// Adds `byteCount` to the progress, and redraws the line at most once per `period`.
  func addTransferredBytes(_ byteCount: Int) {
    doneBytes += byteCount
    guard isShown else { return }
    let now = Instant.now
    guard now.since(shownAt ?? start) >= Self.period else { return }
    shownAt = now
    meter.record(bytes: doneBytes, atSeconds: now.seconds(since: start))
    let line = ProgressLine(
      label: label, doneBytes: doneBytes, totalBytes: totalBytes, bytesPerSecond: meter.bytesPerSecond)
    Process.writeError(Self.lineStart + line.text(columns: Terminal.columns))
  }

  /// Erases the line.
  func end() {
    if isShown, shownAt != nil { Process.writeError(Self.lineStart) }
    shownAt = nil
  }
}

/// Measures the transfer rate over the last few seconds. Times are in seconds since an arbitrary start.
struct RateMeter {
  private static let windowSeconds = 5.0
  private static let samplesMax = 64

  private var samples: [(seconds: Double, bytes: Int)] = []

  /// Records the total number of bytes transferred so far. If the total has decreased, the measurement restarts.
  mutating func record(bytes: Int, atSeconds seconds: Double) {
    if let last = samples.last, bytes < last.bytes { samples = [] }
    samples.append((seconds, bytes))
    let isOld = { (sample: (seconds: Double, bytes: Int)) in seconds - sample.seconds > Self.windowSeconds }
    // One sample older than the window stays, or there would be nothing to compare with after a pause.
    while samples.count > 2, isOld(samples[1]) || samples.count > Self.samplesMax { samples.removeFirst() }
  }

  /// The rate in bytes per second, or nil until two samples span some time.
  var bytesPerSecond: Double? {
    guard let first = samples.first, let last = samples.last, last.seconds > first.seconds else { return nil }
    return Double(last.bytes - first.bytes) / (last.seconds - first.seconds)
  }
}

/// Formats a progress bar as one line: the label, the progress, the rate and the remaining time.
struct ProgressLine {
  private static let barCharactersMin = 10
  private static let barCharactersMax = 40

  let label: String
  let doneBytes: Int
  /// Nil if the total is unknown.
  let totalBytes: Int?
  let bytesPerSecond: Double?

  /// Returns the line for a terminal that is `columns` wide. The last column stays empty, because some terminals wrap
  /// when it is filled.
  func text(columns: Int) -> String {
    let room = max(columns - 1, 1)
    let figures = statisticsText
    guard let completedFraction else { return Self.truncated("\(label)  \(figures)", room) }
    // If space is short, the label is shortened or dropped first, then the bar.
    let labelRoom = room - figures.count - Self.barCharactersMin - 6
    let label = labelRoom >= 8 ? Self.truncated(label, labelRoom) + "  " : ""
    let barRoom = room - label.count - figures.count - 4
    guard barRoom >= Self.barCharactersMin else { return Self.truncated(label + figures, room) }
    let width = min(barRoom, Self.barCharactersMax)
    let filled = Int((completedFraction * Double(width)).rounded(.down))
    let bar = String(repeating: "=", count: filled) + String(repeating: " ", count: width - filled)
    return "\(label)[\(bar)]  \(figures)"
  }

  private var completedFraction: Double? {
    guard let totalBytes else { return nil }
    return totalBytes > 0 ? min(Double(doneBytes) / Double(totalBytes), 1) : 1
  }

  private var statisticsText: String {
    var parts: [String] = []
    if let completedFraction, let totalBytes {
      parts.append("\(Int((completedFraction * 100).rounded(.down))) %")
      parts.append("\(Quantity.bytes(doneBytes)) of \(Quantity.bytes(totalBytes))")
    } else {
      parts.append(Quantity.bytes(doneBytes))
    }
    if let bytesPerSecond { parts.append(Quantity.rate(bytesPerSecond)) }
    if let totalBytes, let bytesPerSecond, bytesPerSecond > 0, doneBytes < totalBytes {
      let seconds = Double(totalBytes - doneBytes) / bytesPerSecond
      if seconds < 360_000 { parts.append("\(Quantity.clock(seconds: Int(seconds.rounded(.up)))) left") }
    }
    return parts.joined(separator: "  ")
  }

  private static func truncated(_ text: String, _ room: Int) -> String {
    text.count <= room ? text : room > 1 ? text.prefix(room - 1) + "…" : String(text.prefix(room))
  }
}
