import KVCluster
import KVCore
import KVDialect
import KVReplica
import Synchronization

/// A disk of this host, as the target of requests.
protocol DiskService: AnyObject, Sendable {
  var files: ValueService { get }

  nonisolated(nonsending) func answer(
    _ request: Request, _ route: Topology.Route, _ cluster: Cluster, _ signature: PeerSignature?,
    _ body: inout RequestBody
  ) async throws(ExchangeError) -> Answer
}

/// Represents a request in flight at one of this host's disks. The disk is not released while a visit exists.
final class DiskRequestGuard: Sendable {
  let disk: any DiskService
  /// The number of visits that the disk had when this visit began, including this one.
  let concurrentCount: Int

  /// Fails if the disk is out of service.
  init(to disk: (any DiskService)?, number: Int, _ cluster: Cluster, about subject: @autoclosure () -> String)
    throws(ExchangeError)
  {
    guard let disk else {
      let name = MemberName.of(cluster.topology.hostName, disk: number)
      var failure = Failure(
        .unavailable, "\(subject()): the disk \(name) is out of service", outcome: WriteOutcome.none)
      failure.isLogged = true
      throw .refused(failure)
    }
    (self.disk, concurrentCount) = (disk, disk.files.visitCount.add(1, ordering: .relaxed).newValue)
  }

  deinit { disk.files.visitCount.subtract(1, ordering: .relaxed) }

  /// Adds the disk's name to the error if the disk caused it.
  func addingDiskName(_ error: ExchangeError) -> ExchangeError {
    guard case .refused(var failure) = error, [.storeFailed, .diskFull].contains(failure.kind) else { return error }
    failure.message += " (at \(disk.files.current.value.configuration.nodeName))"
    return .refused(failure)
  }
}
