import KVCore
import KVHTTP
import KVLinux
import KVReplica
import Synchronization

/// The room that one write holds in the sizes of its key's prefixes. The write must `end` it.
final class SizeClaim: Sendable {
  /// Finds out how many bytes the write will free. That takes a read, so it is asked only before a refusal.
  typealias Credit = @Sendable () async throws(ExchangeError) -> Int

  /// For a moment, a completed upload counts beside its parts, and a deleted value on its slower owner. Clients do not repeat
  /// a refused write, so it waits while the use falls.
  private static let settlingPause = Duration.milliseconds(250)
  private static let pausesMax = 20

  private let key: [UInt8]
  private let sizes: [PrefixSize]
  private let current: CurrentCluster
  private let ledger: SizeLedger
  private let credit: Credit
  private let state = Mutex<(claimedBytes: Int, endedBytes: Int, creditBytes: Int?)>((0, 0, nil))

  /// Nil if no prefix of the key has a size.
  init?(of key: [UInt8], in ledger: SizeLedger, _ current: CurrentCluster, credit: @escaping Credit = { 0 }) {
    sizes = current.value.sizes.filter { key.starts(with: $0.prefix) }
    guard !sizes.isEmpty else { return nil }
    (self.key, self.current, self.ledger, self.credit) = (key, current, ledger, credit)
  }

  /// Holds room for so many bytes in all, or refuses the write.
  func grow(to byteCount: Int) async throws(ExchangeError) {
    let totalBytes = min(byteCount, PrefixSize.byteCounts.upperBound)
    let addedBytes = totalBytes - state.withLock { $0.claimedBytes }
    guard addedBytes > 0 else { return }
    let isPaidFor = totalBytes <= state.withLock { $0.creditBytes } ?? 0
    if isPaidFor || !ledger.claimIfTrusted(bytes: addedBytes, in: presentSizes) {
      try await claim(addedBytes, of: totalBytes, recounting: !isPaidFor)
    }
    state.withLock { $0.claimedBytes = totalBytes }
  }

  /// Leaves the first so many bytes, or all, to the next count.
  func end(upTo byteCount: Int = .max) {
    state.withLock { state in
      let endedBytes = min(byteCount, state.claimedBytes)
      ledger.endClaim(bytes: endedBytes - exchange(&state.endedBytes, with: endedBytes), in: sizes)
    }
  }

  private func claim(_ addedBytes: Int, of totalBytes: Int, recounting: Bool) async throws(ExchangeError) {
    var lastRoomBytes = Int.min
    for pauseCount in 0... {
      if recounting { await ledger.recount(current.value.sizes.filter { key.starts(with: $0.prefix) }) }
      guard let full = try await attempt(addedBytes, of: totalBytes) else { return }
      guard full.roomBytes > lastRoomBytes, pauseCount < Self.pausesMax,
        await IOExecutor.current.wait(until: .after(Self.settlingPause)) == .timedOut
      else { throw .refused(full.refusal(ofBytes: addedBytes, about: "PUT \(PrintableText.escape(key))")) }
      lastRoomBytes = full.roomBytes
    }
  }

  /// Returns the size that lacks room. All bytes are claimed despite a credit: another client may delete the value that gives it.
  private func attempt(_ addedBytes: Int, of totalBytes: Int) async throws(ExchangeError) -> SizeUse? {
    let known = state.withLock { $0.creditBytes }
    if known == nil, ledger.claim(bytes: addedBytes, in: presentSizes, neededBytes: addedBytes) == nil { return nil }
    let creditBytes = if let known { known } else { try await credit() }
    state.withLock { $0.creditBytes = creditBytes }
    return ledger.claim(
      bytes: addedBytes, in: presentSizes, neededBytes: totalBytes > creditBytes ? addedBytes - creditBytes : nil)
  }

  /// The administrator may have raised or removed a size to let a long upload end.
  private var presentSizes: [PrefixSize] {
    let all = current.value.sizes
    return sizes.map { size in
      all.first { $0.prefix == size.prefix } ?? PrefixSize(prefix: size.prefix, bytes: PrefixSize.byteCounts.upperBound)
    }
  }
}
