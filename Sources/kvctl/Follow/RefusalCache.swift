import KVCore
import KVFollow
import KVLinux
import Synchronization

/// Remembers for a while which versions cannot be copied, and why, so that not every pass asks the source again.
final class RefusalCache: Sendable {
  /// A version of one key.
  private struct Subject: Hashable {
    let key: [UInt8]
    let id: String?
    let fingerprint: Fingerprint

    init(_ version: SourceVersion) { (key, id, fingerprint) = (version.key, version.id, version.fingerprint) }
  }

  private static let countMax = 50_000
  /// An archived version may be restored, and a public rule removed, so a refusal is checked again after this time.
  private static let lifetime = Duration.seconds(600)

  /// The reason for each refusal, or nil for a version that was found to be readable.
  private let verdicts = Mutex<[Subject: (reason: String?, until: Instant)]>([:])

  func hasVerdict(for version: SourceVersion) -> Bool { verdict(for: version) != nil }

  func reason(for version: SourceVersion) -> String? { verdict(for: version)?.reason }

  func record(_ reason: String?, for version: SourceVersion) {
    verdicts.withLock { verdicts in
      if verdicts.count >= Self.countMax { verdicts = [:] }
      verdicts[Subject(version)] = (reason, .after(Self.lifetime))
    }
  }

  private func verdict(for version: SourceVersion) -> (reason: String?, until: Instant)? {
    verdicts.withLock { $0[Subject(version)] }.flatMap { Instant.now < $0.until ? $0 : nil }
  }
}
