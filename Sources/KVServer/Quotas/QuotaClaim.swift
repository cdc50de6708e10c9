import KVCore
import KVHTTP
import KVLinux
import KVReplica
import Synchronization

/// The bytes that one write has reserved in the quotas of its key's prefixes. The write must call `end` to release
/// them.
final class QuotaClaim: Sendable {
  /// The quota that is freed by the value or part that the write replaces.
  struct Credit {
    /// Identifies the replaced value or part. All writes that replace it use the same name.
    var name: [UInt8] = []
    /// Determines the credit. This requires a read, so it is called only when the write would otherwise be refused.
    var read: @Sendable () async throws(ExchangeError) -> Allowance = { .nothing }
  }

  /// The amount of a credit at the time it was read.
  struct Allowance {
    static let nothing = Allowance(bytes: 0)

    var bytes: Int
    /// Whether the bytes belong to an earlier attempt of the same write, which would be kept as a version.
    var isOfRetry = false
  }

  /// The pause between recounts of a full quota. For a moment, a completed upload is counted in addition to its parts,
  /// and a deleted value is still counted on its slower owner. Clients do not retry a refused write, so the write waits
  /// as long as the usage is falling.
  private static let recountPause = Duration.milliseconds(250)
  private static let pausesMax = 20

  private let key: [UInt8]
  private let quotas: [PrefixQuota]
  private let current: CurrentCluster
  private let ledger: QuotaLedger
  private let credit: Credit
  private let state = Mutex<(claimedBytes: Int, endedBytes: Int, allowance: Allowance?)>((0, 0, nil))

  /// Creates an empty claim. Returns nil if no prefix of the key has a quota.
  init?(of key: [UInt8], in ledger: QuotaLedger, _ current: CurrentCluster, credit: Credit = Credit()) {
    quotas = current.value.prefixQuotas.filter { key.starts(with: $0.prefix) }
    guard !quotas.isEmpty else { return nil }
    (self.key, self.current, self.ledger, self.credit) = (key, current, ledger, credit)
  }

  var smallestQuotaBytes: Int { quotas.reduce(.max) { min($0, $1.bytes) } }
  /// Nil while the write has not needed its credit, or has none.
  var allowance: Allowance? { state.withLock { $0.allowance } }

  /// Grows the reservation to `byteCount` bytes in total, or throws if that would exceed a quota.
  func grow(to byteCount: Int) async throws(ExchangeError) {
    let totalBytes = min(byteCount, PrefixQuota.byteCounts.upperBound)
    let addedBytes = totalBytes - state.withLock { $0.claimedBytes }
    guard addedBytes > 0 else { return }
    if totalBytes <= allowance?.bytes ?? 0 {
      _ = ledger.claim(bytes: addedBytes, in: quotas, neededBytes: nil)
    } else if !ledger.claimIfTrusted(bytes: addedBytes, in: currentQuotas) {
      try await claimAfterCount(addedBytes, of: totalBytes)
    }
    state.withLock { $0.claimedBytes = totalBytes }
  }

  /// Checks again that the credit still applies. Call this at the end of a body, which the client can delay until the
  /// replaced value would be kept as a version.
  func confirmCredit() async throws(ExchangeError) {
    if allowance != nil { try await claimAfterCount(0, of: state.withLock { $0.claimedBytes }) }
  }

  /// Ends the reservation of the first `byteCount` bytes, which the next count will include.
  func end(upTo byteCount: Int) {
    state.withLock { state in
      let endedBytes = min(byteCount, state.claimedBytes)
      ledger.endClaim(bytes: endedBytes - exchange(&state.endedBytes, with: endedBytes), in: quotas)
    }
  }

  func end() {
    end(upTo: .max)
    if state.withLock({ $0.allowance.take() }) != nil { ledger.endCredit(of: credit.name) }
  }

  /// Recounts the usage and reserves `addedBytes`, or throws if they do not fit. With no bytes to add, checks that the
  /// reserved bytes still fit.
  private func claimAfterCount(_ addedBytes: Int, of totalBytes: Int) async throws(ExchangeError) {
    var lastRoomBytes = Int.min
    for pauseCount in 0... {
      await ledger.recount(current.value.prefixQuotas.filter { key.starts(with: $0.prefix) })
      if ledger.claim(bytes: addedBytes, in: currentQuotas, neededBytes: addedBytes) == nil { return }
      // Another client may delete the value that provides the credit. The credit is therefore read after each count,
      // and all bytes are reserved.
      let creditBytes = try await readCredit()
      let neededBytes = totalBytes > creditBytes ? addedBytes - creditBytes : nil
      guard let full = ledger.claim(bytes: addedBytes, in: currentQuotas, neededBytes: neededBytes) else { return }
      guard full.remainingBytes > lastRoomBytes, pauseCount < Self.pausesMax,
        await IOExecutor.current.wait(until: .after(Self.recountPause)) == .timedOut
      else {
        let subject = "PUT \(PrintableText.escape(key))"
        throw .refused(full.refusal(ofBytes: addedBytes > 0 ? addedBytes : totalBytes, about: subject))
      }
      lastRoomBytes = full.remainingBytes
    }
  }

  private func readCredit() async throws(ExchangeError) -> Int {
    let found = try await credit.read()
    return state.withLock { state in
      guard state.allowance != nil || found.bytes > 0 && ledger.beginCredit(of: credit.name) else { return 0 }
      state.allowance = found
      return found.bytes
    }
  }

  /// The claim's quotas with their current limits. An administrator may have raised or removed a quota to let a long
  /// upload finish.
  private var currentQuotas: [PrefixQuota] {
    let all = current.value.prefixQuotas
    return quotas.map { size in
      all.first { $0.prefix == size.prefix }
        ?? PrefixQuota(prefix: size.prefix, bytes: PrefixQuota.byteCounts.upperBound)
    }
  }
}
