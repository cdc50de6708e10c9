import KVCore
import KVLinux
import KVReplica
import Logging

/// This host's disks in their role as owners of values. They receive the same requests as other hosts, but as
/// in-process calls.
final class LocalDisks: DiskListing {
  /// Returns the disk with the given number, or nil if it is out of service.
  private let disks: @Sendable (Int) -> (any DiskService)?
  private let peers: PeerClient
  private let logger: Logger

  init(_ peers: PeerClient, _ logger: Logger, disks: @escaping @Sendable (Int) -> (any DiskService)?) {
    (self.disks, self.peers, self.logger) = (disks, peers, logger)
  }

  func visit(_ link: PeerLink, _ cluster: Cluster) throws(ExchangeError) -> DiskRequestGuard {
    try DiskRequestGuard(to: disks(link.peer.diskNumber), number: link.peer.diskNumber, cluster, about: link.subject)
  }

  /// Returns one disk's page of a listing.
  func page(_ request: ListRequest, of peer: Peer, _ cluster: Cluster) async throws(ExchangeError) -> ListPage {
    var request = request
    (request.relayMark, request.isPartial) = (cluster.topology.relayMark, false)
    return try await ask(peer, about: "LIST", cluster) { [request] disk throws(ExchangeError) in
      try await disk.list(request, disk.current.value)
    }
  }

  /// Runs `request` at one disk with a deadline, and returns its result.
  func ask<Part: Sendable>(
    _ peer: Peer, about subject: String, _ cluster: Cluster,
    _ request: @escaping @Sendable (ValueService) async throws(ExchangeError) -> Part
  ) async throws(ExchangeError) -> Part {
    let link = PeerLink(peers: peers, peer: peer, limits: cluster.limits, subject: subject)
    let visit = try visit(link, cluster)
    let outcome = try await link.call {
      await Result(of: { () async throws(ExchangeError) in try await request(visit.disk.files) })
    }
    return try outcome.mapError { recordFailure(visit.addingDiskName($0), link) }.get()
  }

  func askOwnStore<Part: Sendable>(
    about subject: String, within timeout: Duration, _ cluster: Cluster,
    _ request: @escaping @Sendable () async throws(ExchangeError) -> Part
  ) async throws(ExchangeError) -> Part {
    // A separate task could outlive the store of a disk of `Disks=`, whose callers limit their wait themselves.
    guard cluster.configuration.nodeName == cluster.topology.hostName else { return try await request() }
    let outcome = Mailbox<Result<Part, ExchangeError>>()
    guard peers.calls.start(atDisk: 0, cluster.limits, { outcome.put(await Result(of: request)) }),
      case .message(let result) = await outcome.next(until: .after(timeout))
    else {
      throw .refused(Failure(.unavailable, "\(subject): the disk of \(cluster.topology.hostName) does not respond"))
    }
    return try result.get()
  }

  /// Counts and logs a disk's error. The client may never see the error, because another owner is tried next.
  func recordFailure(_ error: ExchangeError, _ link: PeerLink) -> ExchangeError {
    switch error {
    case .broken: return link.recordFailure(.closed)
    case .refused(let failure), .staleLayout(let failure):
      if failure.isServerError { link.count(.refused) }
      // A new disk declines its predecessor's keys until it has been rebuilt, which is not worth a warning.
      if failure.isServerError, failure.kind != .misdirected, !failure.isLogged {
        logger.warning("refused: \(Token.masked(failure.message))", metadata: ["disk": "\(link.peer.name)"])
      }
      return .refused(failure)
    }
  }
}
