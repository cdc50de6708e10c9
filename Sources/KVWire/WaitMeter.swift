import KVCore
import KVLinux
import Synchronization

/// Measures how long a transfer waits for one of its ends, and how many bytes it moves meanwhile. A long transfer is
/// reported in several samples, so that a slow host is noticed before the transfer ends.
package final class WaitMeter: Sendable {
  /// The waiting time and the bytes moved during one part of a transfer.
  package struct Sample: Equatable, Sendable {
    package var waited = Duration.zero
    package var byteCount = 0

    package init(waited: Duration = .zero, byteCount: Int = 0) { (self.waited, self.byteCount) = (waited, byteCount) }
  }

  /// A sample is reported once it has accumulated this much waiting time.
  package static let waitPerSample = Duration.milliseconds(250)

  private let state = Mutex((piece: Sample(), total: Duration.zero, isHeld: false))
  private let report: @Sendable (Sample) -> Void

  package init(report: @escaping @Sendable (Sample) -> Void) { self.report = report }

  package var total: Duration { state.withLock { $0.total } }

  package func recordTransfer(_ byteCount: Int) { state.withLock { $0.piece.byteCount += byteCount } }

  /// Records a wait that ends now. If that completes a sample, reports and returns the sample.
  @discardableResult
  package func recordWait(since began: Instant) -> Sample? {
    let duration = Instant.now.since(began)
    let piece: Sample? = state.withLock { state in
      state.total += duration
      state.piece.waited += duration
      return state.isHeld || state.piece.waited < Self.waitPerSample ? nil : exchange(&state.piece, with: Sample())
    }
    if let piece { report(piece) }
    return piece
  }

  /// Suspends reporting until `finish`, or resumes it. Either way, the current unreported sample is discarded.
  package func holdReports(_ isHeld: Bool) { state.withLock { ($0.isHeld, $0.piece) = (isHeld, Sample()) } }

  /// Reports the last sample of a completed transfer.
  package func finish() {
    let piece = state.withLock { exchange(&$0.piece, with: Sample()) }
    if piece != Sample() { report(piece) }
  }
}

extension WaitMeter? {
  /// Records the duration of `wait` as waiting time, even if it throws.
  nonisolated(nonsending) package func timing<Value, Failure>(
    _ wait: nonisolated(nonsending) () async throws(Failure) -> Value
  ) async throws(Failure) -> Value {
    let began = Instant.now
    defer { self?.recordWait(since: began) }
    return try await wait()
  }
}
