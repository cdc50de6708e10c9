import KVCore
import KVLinux
import Synchronization

/// The directory `staging/`, and this process's reasons for keeping files in it. The directory is emptied at startup,
/// so these reasons need not be durable.
package final class StagingArea: Sendable {
  /// The maximum size of `discarded`. Further files that cannot be removed stay until the next start.
  private static let discardedMax = 1000

  private let dataDirectory: DataDirectory
  private let requestCounts = Mutex<[BlobID: Int]>([:])
  /// The names of the staged files that were recalled from `aside/` and still exist.
  let restagedFileNames = Mutex<Set<String>>([])
  /// The names of unneeded files whose removal has failed and will be retried.
  let discarded = Mutex<Set<String>>([])

  init(_ dataDirectory: DataDirectory) { self.dataDirectory = dataDirectory }

  /// Records that a request on this node is working on an upload, until `end` is called. The other owners keep the
  /// upload's bytes for that long too.
  package func begin(_ blob: BlobID) { requestCounts.withLock { $0[blob, default: 0] += 1 } }

  package func end(_ blob: BlobID) {
    requestCounts.withLock { counts in counts[blob] = counts[blob].flatMap { $0 > 1 ? $0 - 1 : nil } }
  }

  /// Returns those of `uploads` on which a request is still working.
  package func inProgress(of uploads: [BlobID]) -> [BlobID] {
    requestCounts.withLock { counts in uploads.filter { counts[$0] != nil } }
  }

  func unlink(_ blob: BlobID, of key: Key) {
    // A file that cannot be removed now is removed when its lease ends (`WaitingUploads`).
    _ = try? dataDirectory.staging.removeFile(StoreName.blob(blob, of: key))
    _ = try? dataDirectory.staging.removeFile(FieldsUpload.name(blob, of: key))
  }

  /// Removes a file from the staging area. If that fails, `removeExpired` retries it.
  func discard(_ name: String) {
    guard (try? dataDirectory.staging.removeFile(name)) == nil else { return }
    discarded.withLock { if $0.count < Self.discardedMax { $0.insert(name) } }
  }

  /// Empties the staging area of a store that is no longer used. The removals are synced, because no later start would
  /// remove files that a power cut brings back.
  package func discardAll() {
    for name in (try? dataDirectory.staging.names()) ?? [] { discard(name) }
    try? dataDirectory.staging.sync()
  }

  /// Updates `waiting` with the uploads that are staged now. A file whose status cannot be read is left for the next
  /// call.
  package func scan(for waiting: inout WaitingUploads, at now: Instant) throws(SystemError) {
    let recalledBefore = restagedFileNames.withLock { $0 }
    let names = try dataDirectory.staging.names().filter { $0.hasPrefix(StoreName.uploadPrefix) }
    restagedFileNames.withLock { $0.subtract(recalledBefore.subtracting(names)) }
    var files: [String: File.Status] = [:]
    for name in names { files[name] = try? dataDirectory.staging.status(of: name) }
    waiting.update(at: files, now)
  }

  /// Removes the expired uploads, and returns their number. Files that cannot be removed are found again by the next
  /// scan.
  package func removeExpired(_ waiting: WaitingUploads, at now: Instant) -> Int {
    // Remove the files under the lock, so that none of the names is reused meanwhile.
    discarded.withLock { names in names = names.filter { (try? dataDirectory.staging.removeFile($0)) == nil }
    }
    // A file from `aside/` may be the last intact copy of a decided value, which repair has yet to put in place.
    let names = waiting.expired(at: now, kept: restagedFileNames.withLock { $0 })
    return names.count { (try? dataDirectory.staging.removeFile($0)) == true }
  }
}
