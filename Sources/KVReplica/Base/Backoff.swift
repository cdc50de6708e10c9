/// The pauses between the retries of work that keeps failing. Each is twice as long as the last, up to a limit.
package struct Backoff: Sendable {
  private let bounds: ClosedRange<Duration>
  private var pause: Duration

  /// The first pause is the lower bound.
  package init(_ bounds: ClosedRange<Duration>) { (self.bounds, pause) = (bounds, bounds.lowerBound) }

  /// Returns the pause after a failure, and doubles the following one.
  package mutating func nextPause() -> Duration {
    defer { pause = min(pause * 2, bounds.upperBound) }
    return pause
  }

  /// Returns to the shortest pause, after a success.
  mutating func reset() { pause = bounds.lowerBound }
}
