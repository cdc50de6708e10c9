import KVCluster
import KVCore
import KVLinux
import Synchronization

extension PeerReports {
  /// The reports and the remembered progress of all disks, by disk id.
  struct State {
    var heard: [DiskID: Heard] = [:]
    var remembered: [DiskID: RememberedDisk] = [:]
    /// The reports of the disks that are older than their remembered progress.
    var putBack: [DiskID: Heard] = [:]
    /// For each disk, the process that last sent a request.
    var callers: [DiskID: UInt64] = [:]

    /// Records a disk's progress, if its process responds at the host's address. Returns the previous record if that is
    /// further ahead, which means that the disk was restored from a backup.
    mutating func remember(_ heard: Heard) -> DiskHistory? {
      let hello = heard.hello
      var disk = remembered[hello.disk] ?? RememberedDisk(hello)
      let isLater = disk.take(hello)
      guard heard.isFound else { return isLater ? nil : disk.history }
      guard isLater else {
        putBack[hello.disk] = heard
        return disk.history
      }
      remembered[hello.disk] = disk
      putBack[hello.disk] = nil
      return nil
    }
  }

  /// The state that all disks of one host share.
  final class Shared: Sendable {
    let news = Event()
    let state = Mutex(State())
    let began = Instant.now
  }
}
