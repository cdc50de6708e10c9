import KVCluster
import KVCore
import KVLinux
import KVReplica
import KVStore
import KVWire
import Logging

/// The single transfer that copies a version into the cache. It runs in the background, so no client can cancel it or
/// slow it down.
struct CacheFill: Sendable {
  /// The additional time that a source may stall for each cache upstream of it. As a result, only the host next to a
  /// fault fails over to an owner, and the hosts downstream stay in their chain.
  private static let stallAllowancePerHop = Duration.seconds(1)
  /// The maximum number of sources to try when caches turn out not to have the value any more.
  private static let sourcesMax = 4

  let value: CachedValue
  let owners: [Peer]
  let cluster: Cluster
  let store: Store
  let peers: PeerClient
  let backgroundTasks: BackgroundTasks
  let logger: Logger

  /// The result of an attempt to start a fill.
  enum Start {
    case begun
    /// The version will not be cached. The report addresses the owner that declined, if any owner responded.
    case declined(TransferReport?)
  }

  /// Starts to verify a file that is already in the cache.
  func startVerifying() {
    start {
      let phase = await store.cacheFiles.verify(value)
      if phase == .damaged {
        logger.warning("a value in the cache is damaged, and is thrown away", metadata: ["key": "\(value.key)"])
      }
      return phase
    }
  }

  /// Asks the first owner that responds whether to cache the version and where to read it, and starts the transfer if
  /// the owner names a source.
  func startFetching() async -> Start {
    for owner in owners {
      let report = TransferReport(fill: self, host: owner)
      switch await report.ask(.wanted) {
      case .source(let source)?:
        start { await store.runIncomingTransfer(from: .cluster) { await fetch(from: source, report) } }
        return .begun
      case .acknowledged?:
        store.cache.finish(value, as: .abandoned)
        return .declined(report)
      default: continue
      }
    }
    store.cache.finish(value, as: .abandoned)
    return .declined(nil)
  }

  private func start(_ work: @escaping @Sendable () async -> CachedValue.Phase) {
    let isTaken = backgroundTasks.submit(about: nil) { store.cache.finish(value, as: await work()) }
    if !isTaken { store.cache.finish(value, as: .abandoned) }
  }

  private func fetch(from source: TransferSource, _ report: TransferReport) async -> CachedValue.Phase {
    var (source, phase) = (source, CachedValue.Phase.abandoned)
    do throws(SystemError) {
      if try store.cacheFiles.createFile(of: value, within: cluster.configuration.cacheSize) {
        phase = try await receive(from: &source, report)
      }
    } catch {
      if !error.isDiskFull { logger.warning("cannot write to cache/: \(error)", metadata: ["key": "\(value.key)"]) }
    }
    store.cacheFiles.closeFile(of: value, isWhole: phase == .complete)
    report.send(phase == .complete ? .kept : phase == .damaged ? .damaged : .abandoned)
    guard phase == .damaged else { return phase }
    logger.error(
      "a value has arrived with a wrong checksum, and is not cached: run kvctl check on its owners",
      metadata: ["key": "\(value.key)", "peer": "\(source.host)"])
    if let peer = cluster.topology.peer(named: source.host) { TransferReport(fill: self, host: peer).send(.damaged) }
    return phase
  }

  /// Reads the value from `source`. If that fails, continues from the same offset at each owner in turn.
  private func receive(from source: inout TransferSource, _ report: TransferReport) async throws(SystemError)
    -> CachedValue.Phase
  {
    let checksum = Checksum()
    var rest = 0..<value.registerValue.valueBytes
    for attempt in 1...Self.sourcesMax {
      guard let peer = cluster.topology.peer(named: source.host) else { break }
      let patience = cluster.limits.connectTimeout + Self.stallAllowancePerHop * Int(source.depth)
      try await receive(&rest, from: peer, within: patience, checksum)
      guard rest.lowerBound == 0, attempt < Self.sourcesMax, !owners.contains(peer),
        await report.ask(.sourceFailed) != nil,
        case .source(let next)? = await report.ask(.wanted)
      else { break }
      source = next
    }
    if !rest.isEmpty { report.send(.sourceFailed) }
    // The long timeout, for an owner that is merely slow, applies only after all owners have been tried.
    for patience in [cluster.limits.connectTimeout, cluster.limits.idleTimeout] {
      for owner in owners where !rest.isEmpty { try await receive(&rest, from: owner, within: patience, checksum) }
    }
    guard rest.isEmpty else { return .abandoned }
    return checksum.value == value.registerValue.checksum ? .complete : .damaged
  }

  /// Writes the bytes `rest` from `peer` to the cache file and advances `rest`. Stops early if the peer fails or stalls
  /// for longer than `patience`.
  private func receive(
    _ rest: inout Range<Int>, from peer: Peer, within patience: Duration, _ checksum: borrowing Checksum
  ) async throws(SystemError) {
    var sources = Failover(peers, cluster, value.key, [])
    sources.blob = value.registerValue.blob
    let opened = try? await sources.connection(to: peer, rest, within: patience) { head in
      // Files that were placed in the store by hand at the same time have the same blob ID.
      guard head.checksum == value.registerValue.checksum else { return false }
      value.begin(head.fields)
      return true
    }
    guard var connection = opened else { return }
    var turn = TimeSlice()
    while !rest.isEmpty {
      var failure: SystemError?
      let offset = rest.lowerBound
      let result = try? connection.stream.consumeAvailable(bytesMax: rest.count, at: offset) { bytes in
        checksum.update(bytes)
        do throws(SystemError) { try value.write(bytes, at: offset) } catch { failure = error }
      }
      if let failure { throw failure }
      switch result {
      case .moved(let count)?:
        rest = rest.dropFirst(count)
        await turn.moved(count)
      case .wouldBlock?:
        do { try await connection.stream.wait(.readable, until: .after(patience), urgency: .bulk) } catch { return }
      case .end?, nil: return
      }
    }
    sources.link(to: peer).release(connection)
  }
}

/// Reports the progress of a cache fill to one host, normally an owner of the key.
struct TransferReport: Sendable {
  let fill: CacheFill
  let host: Peer

  fileprivate func ask(_ event: TransferNote.Event) async -> PeerResponse? {
    let note = TransferNote(event, fill.value.key, fill.value.registerValue.blob, host: fill.cluster.topology.nodeName)
    return await fill.peers.ask(.transfer(note), of: host, fill.cluster)
  }

  /// Sends the event in the background. If it is lost, the owner considers the transfer finished after a timeout.
  func send(_ event: TransferNote.Event) { _ = fill.backgroundTasks.submit(about: nil) { _ = await ask(event) } }
}
