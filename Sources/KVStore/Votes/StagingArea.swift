import KVCore
import Synchronization

/// The reasons that this process has to keep bytes in the staging area. A start empties that, so none needs to be durable.
package final class UploadUses: Sendable {
  private let requestCounts = Mutex<[VersionID: Int]>([:])
  /// The names of files that came from `aside/`, until they are gone.
  let recalled = Mutex<Set<String>>([])
  /// The names of files that are of no use, and that the disk has failed to remove.
  let discarded = Mutex<Set<String>>([])

  /// Says that a request on this node is at work on an upload, until `end`. The other owners keep its bytes so long too.
  package func begin(_ upload: VersionID) { requestCounts.withLock { $0[upload, default: 0] += 1 } }

  package func end(_ upload: VersionID) {
    requestCounts.withLock { counts in counts[upload] = counts[upload].flatMap { $0 > 1 ? $0 - 1 : nil } }
  }

  /// Those of the uploads that a request is at work on.
  package func inProgress(of uploads: [VersionID]) -> [VersionID] {
    requestCounts.withLock { counts in uploads.filter { counts[$0] != nil } }
  }
}
