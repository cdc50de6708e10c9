import KVCore
import KVLinux
import Synchronization

/// The directory `staging/`, and the reasons that this process has to keep files in it. A start empties it, so none needs to be durable.
package final class StagingArea: Sendable {
  /// Further files that cannot be removed stay until the next start.
  private static let discardedMax = 1000

  private let dataDirectory: DataDirectory
  private let requestCounts = Mutex<[VersionID: Int]>([:])
  /// The names of files that came from `aside/`, until they are gone.
  let recalled = Mutex<Set<String>>([])
  /// The names of files that are of no use, and that the disk has failed to remove.
  let discarded = Mutex<Set<String>>([])

  init(_ dataDirectory: DataDirectory) { self.dataDirectory = dataDirectory }

  /// Says that a request on this node is at work on an upload, until `end`. The other owners keep its bytes so long too.
  package func begin(_ upload: VersionID) { requestCounts.withLock { $0[upload, default: 0] += 1 } }

  package func end(_ upload: VersionID) {
    requestCounts.withLock { counts in counts[upload] = counts[upload].flatMap { $0 > 1 ? $0 - 1 : nil } }
  }

  /// Those of the uploads that a request is at work on.
  package func inProgress(of uploads: [VersionID]) -> [VersionID] {
    requestCounts.withLock { counts in uploads.filter { counts[$0] != nil } }
  }

  func unlink(_ upload: VersionID, of key: Key) {
    // What cannot be removed now is removed when its lease ends (`WaitingUploads`).
    _ = try? dataDirectory.staging.removeFile(StoreName.upload(upload, of: key))
    _ = try? dataDirectory.staging.removeFile(FieldsUpload.name(upload, of: key))
  }

  /// Removes a file from the staging area: now, or with the expired uploads if the disk fails.
  func discard(_ name: String) {
    guard (try? dataDirectory.staging.removeFile(name)) == nil else { return }
    discarded.withLock { if $0.count < Self.discardedMax { $0.insert(name) } }
  }

  /// Empties the staging area of a store that is no longer used. No start would remove what a power cut brings back.
  package func discardAll() {
    for name in (try? dataDirectory.staging.names()) ?? [] { discard(name) }
    try? dataDirectory.staging.sync()
  }

  /// Notes which uploads wait now. A file that cannot be looked at is left for the next time.
  package func look(for waiting: inout WaitingUploads, at now: Instant) throws(SystemError) {
    let recalledBefore = recalled.withLock { $0 }
    let names = try dataDirectory.staging.names().filter { $0.hasPrefix(StoreName.uploadPrefix) }
    recalled.withLock { $0.subtract(recalledBefore.subtracting(names)) }
    var files: [String: File.Status] = [:]
    for name in names { files[name] = try? dataDirectory.staging.status(of: name) }
    waiting.look(at: files, now)
  }

  /// Removes the uploads whose time is over, and returns how many. Those that cannot be removed are found again.
  package func removeExpired(_ waiting: WaitingUploads, at now: Instant) -> Int {
    // Under the lock, so that no name is used again meanwhile.
    discarded.withLock { names in names = names.filter { (try? dataDirectory.staging.removeFile($0)) == nil }
    }
    // What came from aside/ may be the last intact copy of a decided value, which repair has yet to put in place.
    let names = waiting.expired(at: now, kept: recalled.withLock { $0 })
    return names.count { (try? dataDirectory.staging.removeFile($0)) == true }
  }
}
