import KVCore
import KVHTTP
import KVLinux
import KVReplica
import Synchronization

/// The room that one write holds in the sizes of its key's prefixes. The write must `end` it.
final class SizeClaim: Sendable {
  /// The room of what the write replaces.
  struct Credit {
    /// The same for all writes that replace the same value or part.
    var name: [UInt8] = []
    /// That takes a read, so it is asked only before a refusal.
    var read: @Sendable () async throws(ExchangeError) -> Allowance = { .nothing }
  }

  /// What a credit came to when it was read.
  struct Allowance {
    static let nothing = Allowance(bytes: 0)

    var bytes: Int
    /// The bytes are those of the write's own earlier attempt, which would stay as a version.
    var isOfRetry = false
  }

  /// For a moment, a completed upload counts beside its parts, and a deleted value on its slower owner. Clients do not repeat
  /// a refused write, so it waits while the use falls.
  private static let settlingPause = Duration.milliseconds(250)
  private static let pausesMax = 20

  private let key: [UInt8]
  private let sizes: [PrefixSize]
  private let current: CurrentCluster
  private let ledger: SizeLedger
  private let credit: Credit
  private let state = Mutex<(claimedBytes: Int, endedBytes: Int, allowance: Allowance?)>((0, 0, nil))

  /// Nil if no prefix of the key has a size.
  init?(of key: [UInt8], in ledger: SizeLedger, _ current: CurrentCluster, credit: Credit = Credit()) {
    sizes = current.value.sizes.filter { key.starts(with: $0.prefix) }
    guard !sizes.isEmpty else { return nil }
    (self.key, self.current, self.ledger, self.credit) = (key, current, ledger, credit)
  }

  var smallestSizeBytes: Int { sizes.reduce(.max) { min($0, $1.bytes) } }
  /// Nil while the write has not needed its credit, or has none.
  var allowance: Allowance? { state.withLock { $0.allowance } }

  /// Holds room for so many bytes in all, or refuses the write.
  func grow(to byteCount: Int) async throws(ExchangeError) {
    let totalBytes = min(byteCount, PrefixSize.byteCounts.upperBound)
    let addedBytes = totalBytes - state.withLock { $0.claimedBytes }
    guard addedBytes > 0 else { return }
    if totalBytes <= allowance?.bytes ?? 0 {
      _ = ledger.claim(bytes: addedBytes, in: sizes, neededBytes: nil)
    } else if !ledger.claimIfTrusted(bytes: addedBytes, in: presentSizes) {
      try await claimAfterCount(addedBytes, of: totalBytes)
    }
    state.withLock { $0.claimedBytes = totalBytes }
  }

  /// For the end of a body, which its client can hold back until the replaced value would be kept as a version.
  func confirmCredit() async throws(ExchangeError) {
    if allowance != nil { try await claimAfterCount(0, of: state.withLock { $0.claimedBytes }) }
  }

  /// Leaves the first so many bytes to the next count.
  func end(upTo byteCount: Int) {
    state.withLock { state in
      let endedBytes = min(byteCount, state.claimedBytes)
      ledger.endClaim(bytes: endedBytes - exchange(&state.endedBytes, with: endedBytes), in: sizes)
    }
  }

  func end() {
    end(upTo: .max)
    if state.withLock({ $0.allowance.take() }) != nil { ledger.endCredit(of: credit.name) }
  }

  /// With no bytes to add, it checks that those which are claimed still fit.
  private func claimAfterCount(_ addedBytes: Int, of totalBytes: Int) async throws(ExchangeError) {
    var lastRoomBytes = Int.min
    for pauseCount in 0... {
      await ledger.recount(current.value.sizes.filter { key.starts(with: $0.prefix) })
      if ledger.claim(bytes: addedBytes, in: presentSizes, neededBytes: addedBytes) == nil { return }
      // Another client may delete the value that gives a credit. So that is read after each count, and all bytes are claimed.
      let creditBytes = try await readCredit()
      let neededBytes = totalBytes > creditBytes ? addedBytes - creditBytes : nil
      guard let full = ledger.claim(bytes: addedBytes, in: presentSizes, neededBytes: neededBytes) else { return }
      guard full.roomBytes > lastRoomBytes, pauseCount < Self.pausesMax,
        await IOExecutor.current.wait(until: .after(Self.settlingPause)) == .timedOut
      else {
        let subject = "PUT \(PrintableText.escape(key))"
        throw .refused(full.refusal(ofBytes: addedBytes > 0 ? addedBytes : totalBytes, about: subject))
      }
      lastRoomBytes = full.roomBytes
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

  /// The administrator may have raised or removed a size to let a long upload end.
  private var presentSizes: [PrefixSize] {
    let all = current.value.sizes
    return sizes.map { size in
      all.first { $0.prefix == size.prefix } ?? PrefixSize(prefix: size.prefix, bytes: PrefixSize.byteCounts.upperBound)
    }
  }
}
