import KVCluster
import KVCore
import KVLinux
import KVReplica
import Synchronization

/// This host's accounts of the prefixes that have a quota. Writes reserve bytes in the accounts, and `QuotaCounter`
/// supplies the counted usage.
final class QuotaLedger: Sendable {
  /// How long a request waits for a new count before it uses the previous one.
  private static let countTimeout = QuotaAccount.gracePeriod + .seconds(2)
  /// The number of concurrent writes to one key that may use its value's size as a credit: an attempt that hangs, and
  /// its retry.
  private static let creditsMax = 2

  /// Signalled when a request is waiting for a count.
  let countRequested = Event()
  private let countFinished = Event()
  private let accounts = Mutex<[[UInt8]: QuotaAccount]>([:])
  private let creditCounts = Mutex<[[UInt8]: Int]>([:])

  /// Returns the usage from the latest count, for each of the quotas that has been counted.
  func usages(of sizes: [PrefixQuota]) -> [QuotaUsage] {
    accounts.withLock { accounts in sizes.compactMap { accounts[$0.prefix]?.countedUse(of: $0) } }
  }

  /// Waits for counts that include every write that has finished by now, on any host.
  func recount(_ sizes: [PrefixQuota]) async {
    guard !sizes.isEmpty else { return }
    let numbers = accounts.withLock { accounts in
      sizes.map { accounts[$0.prefix, default: QuotaAccount()].requestCount() }
    }
    countRequested.signal()
    _ = await countFinished.wait(until: .after(Self.countTimeout)) {
      accounts.withLock { accounts in zip(sizes, numbers).allSatisfy { accounts[$0.prefix]?.hasCount($1) ?? true } }
    }
  }

  // MARK: Writes

  /// Reserves the bytes in all the quotas if no new count is needed for that. Returns whether they were reserved.
  func claimIfTrusted(bytes: Int, in sizes: [PrefixQuota]) -> Bool {
    accounts.withLock { [now = Instant.now] accounts in
      guard sizes.allSatisfy({ accounts[$0.prefix]?.canReuseCount(forBytes: bytes, of: $0, at: now) == true }) else {
        return false
      }
      for size in sizes { accounts[size.prefix]?.claim(bytes: bytes) }
      return true
    }
  }

  /// Reserves the bytes in all the quotas and returns nil, or returns the usage of a quota that has less than
  /// `neededBytes` left. If `neededBytes` is nil, the reservation always succeeds.
  func claim(bytes: Int, in sizes: [PrefixQuota], neededBytes: Int?) -> QuotaUsage? {
    accounts.withLock { accounts in
      let uses = sizes.map { accounts[$0.prefix, default: QuotaAccount()].claimedUse(of: $0) }
      if let neededBytes, let full = uses.first(where: { $0.remainingBytes < neededBytes }) { return full }
      for size in sizes { accounts[size.prefix, default: QuotaAccount()].claim(bytes: bytes) }
      return nil
    }
  }

  func endClaim(bytes: Int, in sizes: [PrefixQuota]) {
    accounts.withLock { for size in sizes { $0[size.prefix]?.endClaim(bytes: bytes) } }
  }

  /// Registers a write that uses the key's credit. Returns false if the key has too many such writes. Otherwise the
  /// caller must call `endCredit` later.
  func beginCredit(of key: [UInt8]) -> Bool {
    creditCounts.withLock { counts in
      guard counts[key, default: 0] < Self.creditsMax else { return false }
      counts[key, default: 0] += 1
      return true
    }
  }

  func endCredit(of key: [UInt8]) { creditCounts.withLock { $0[key] = $0[key].flatMap { $0 > 1 ? $0 - 1 : nil } } }

  // MARK: Counts

  func isUrgent(_ sizes: [PrefixQuota]) -> Bool {
    accounts.withLock { accounts in sizes.contains { accounts[$0.prefix]?.isUrgent ?? true } }
  }

  /// Begins the counts that are due, and forgets the prefixes whose rules are gone.
  func beginCounts(of sizes: [PrefixQuota], idlePeriod: Duration) -> [(prefix: [UInt8], mark: QuotaAccount.Mark)] {
    let (prefixes, now) = (sizes.map(\.prefix), Instant.now)
    return accounts.withLock { [kept = Set(prefixes)] accounts in
      accounts = accounts.filter { kept.contains($0.key) || $0.value.hasOpenClaims }
      return prefixes.filter { accounts[$0]?.isDue(at: now, idlePeriod: idlePeriod) ?? true }.map {
        ($0, accounts[$0, default: QuotaAccount()].beginCount(at: now))
      }
    }
  }

  func record(_ count: QuotaCount, of prefix: [UInt8], begunAt mark: QuotaAccount.Mark) {
    accounts.withLock { $0[prefix]?.record(count, begunAt: mark, at: .now) }
    countFinished.signal()
  }
}
