import KVCore
import KVLinux
import Synchronization

/// Resolves and caches the addresses of nodes that are configured by host name.
///
/// A lookup can block indefinitely. Lookups therefore run on their own threads, at most one for each name, and a
/// request waits for one no longer than for a connection. The last result is used while a name is resolved again, and
/// is kept if that fails, so an outage of the name server removes no node from the cluster.
package final class PeerAddressResolver: Sendable {
  /// A function that resolves a host name, and may block.
  package typealias LookUp = @Sendable (_ host: String, _ port: UInt16) throws(ResolveError) -> [SocketAddress]

  private typealias Sleep = Task<IOExecutor.Wakeup, Never>

  /// The cached addresses of one name, and the state of its lookup.
  private struct Entry {
    var addresses: [SocketAddress] = []
    /// The error of the last lookup, if it failed.
    var error: ResolveError?
    /// When the last look-up ended.
    var lookedUpAt: Instant?
    var isLookingUp = false
    /// The requests that wait for the look-up, asleep until their deadlines.
    var sleeps: [Sleep] = []
  }

  private let threads: IOExecutor
  private let cacheLifetime: Duration
  private let lookUp: LookUp
  private let entries = Mutex<[PeerAddress: Entry]>([:])

  /// Creates a resolver that runs lookups on `threads`, and repeats them once a result is older than `cacheLifetime`.
  package init(
    threads: IOExecutor, cacheLifetime: Duration = .seconds(10), lookUp: @escaping LookUp = SocketAddress.resolve
  ) {
    self.threads = threads
    self.cacheLifetime = cacheLifetime
    self.lookUp = lookUp
  }

  /// Returns the addresses of a host name, waiting at most `timeout` for a lookup.
  func addresses(
    of host: String, _ address: PeerAddress, within timeout: Duration
  ) async throws(ResolveError) -> [SocketAddress] {
    let known = cachedAddressesRefreshingIfStale(host, address)
    if !known.isEmpty { return known }
    await awaitLookUp(of: address, until: .after(timeout))
    return try entries.withLock { entries throws(ResolveError) in
      guard let entry = entries[address], !entry.addresses.isEmpty else {
        let late = ResolveError(host: host, reason: "no answer within \(timeout) (ConnectTimeout=)")
        throw entries[address]?.error ?? late
      }
      return entry.addresses
    }
  }

  /// Discards the cached addresses. Called when the peer list changes.
  package func clear() {
    entries.withLock { entries in
      // Keep the entries of running lookups, which hold the requests that wait for them.
      for address in entries.keys where entries[address]?.isLookingUp == false { entries[address] = nil }
    }
  }

  /// Returns the cached addresses of a name, and starts a lookup if they are missing or stale.
  private func cachedAddressesRefreshingIfStale(_ host: String, _ address: PeerAddress) -> [SocketAddress] {
    let (known, begins) = entries.withLock { entries in
      var entry = entries[address, default: Entry()]
      let isFresh =
        !entry.addresses.isEmpty && (entry.lookedUpAt.map { Instant.now.since($0) < cacheLifetime } ?? false)
      let begins = !isFresh && !entry.isLookingUp
      if begins {
        entry.isLookingUp = true
        entry.error = nil
      }
      entries[address] = entry
      return (entry.addresses, begins)
    }
    if begins { Task(executorPreference: threads) { self.finish(address, self.result(host, address.port)) } }
    return known
  }

  private func result(_ host: String, _ port: UInt16) -> Result<[SocketAddress], ResolveError> {
    do throws(ResolveError) { return .success(try lookUp(host, port)) } catch { return .failure(error) }
  }

  private func finish(_ address: PeerAddress, _ result: Result<[SocketAddress], ResolveError>) {
    let sleeps = entries.withLock { entries -> [Sleep] in
      guard var entry = entries[address] else { return [] }
      let sleeps = entry.sleeps
      switch result {
      case .success(let addresses): entry.addresses = addresses
      case .failure(let error): entry.error = error
      }
      entry.isLookingUp = false
      entry.lookedUpAt = .now
      entry.sleeps = []
      entries[address] = entry
      return sleeps
    }
    for sleep in sleeps { sleep.cancel() }
  }

  /// Returns when the look-up has ended, or at the deadline.
  private func awaitLookUp(of address: PeerAddress, until deadline: Instant) async {
    let sleep = Sleep(executorPreference: IOExecutor.current) { await IOExecutor.current.wait(until: deadline) }
    let isUnderWay = entries.withLock { entries in
      guard entries[address]?.isLookingUp == true else { return false }
      entries[address]?.sleeps.append(sleep)
      return true
    }
    if !isUnderWay { sleep.cancel() }
    _ = await withTaskCancellationHandler {
      await sleep.value
    } onCancel: {
      sleep.cancel()
    }
  }
}
