import KVCluster
import KVCore
import KVLinux
import Synchronization

extension PeerReports {
  /// The reports and the remembered progress of all disks, by disk id.
  struct State {
    var heard: [DiskID: ReceivedReport] = [:]
    var remembered: [DiskID: RememberedDisk] = [:]
    /// The reports of the disks that are older than their remembered progress.
    var restored: [DiskID: ReceivedReport] = [:]
    /// For each disk, the process that last sent a request.
    var callers: [DiskID: UInt64] = [:]

    /// Records a disk's progress, if its process responds at the host's address. Returns the previous record if that is
    /// further ahead, which means that the disk was restored from a backup.
    mutating func remember(_ heard: ReceivedReport) -> DiskProgress? {
      let hello = heard.hello
      var disk = remembered[hello.disk] ?? RememberedDisk(hello)
      let isLater = disk.update(hello)
      guard heard.isFound else { return isLater ? nil : disk.progress }
      guard isLater else {
        restored[hello.disk] = heard
        return disk.progress
      }
      remembered[hello.disk] = disk
      restored[hello.disk] = nil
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
