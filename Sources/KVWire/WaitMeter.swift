import KVCore
import KVLinux
import Synchronization

/// How long a transfer waits for one of its ends, and how many bytes move meanwhile. A long transfer is reported in pieces, so that
/// a slow host is noticed before its end.
package final class WaitMeter: Sendable {
  package struct Sample: Equatable, Sendable {
    package var waited = Duration.zero
    package var byteCount = 0

    package init(waited: Duration = .zero, byteCount: Int = 0) { (self.waited, self.byteCount) = (waited, byteCount) }
  }

  /// After so much waiting a piece is reported.
  package static let pieceWait = Duration.milliseconds(250)

  private let state = Mutex((piece: Sample(), total: Duration.zero, isHeld: false))
  private let report: @Sendable (Sample) -> Void

  package init(report: @escaping @Sendable (Sample) -> Void) { self.report = report }

  package var total: Duration { state.withLock { $0.total } }

  package func moved(_ byteCount: Int) { state.withLock { $0.piece.byteCount += byteCount } }

  /// Counts a wait that ends now. Returns the piece that it has completed.
  @discardableResult
  package func waited(since began: Instant) -> Sample? {
    let duration = Instant.now.since(began)
    let piece: Sample? = state.withLock { state in
      state.total += duration
      state.piece.waited += duration
      return state.isHeld || state.piece.waited < Self.pieceWait ? nil : exchange(&state.piece, with: Sample())
    }
    if let piece { report(piece) }
    return piece
  }

  /// Reports nothing before `finish`, or from now on in pieces again. What has not been reported is forgotten.
  package func holdReports(_ isHeld: Bool) { state.withLock { ($0.isHeld, $0.piece) = (isHeld, Sample()) } }

  /// Reports the rest of a transfer that is complete.
  package func finish() {
    let piece = state.withLock { exchange(&$0.piece, with: Sample()) }
    if piece != Sample() { report(piece) }
  }
}

extension WaitMeter? {
  /// Counts the time that a call takes as waiting, also if it fails.
  nonisolated(nonsending) package func timing<Value, Failure>(
    _ wait: nonisolated(nonsending) () async throws(Failure) -> Value
  ) async throws(Failure) -> Value {
    let began = Instant.now
    defer { self?.waited(since: began) }
    return try await wait()
  }
}
