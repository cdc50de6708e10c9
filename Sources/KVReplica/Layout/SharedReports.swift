import KVCluster
import KVCore
import KVLinux
import Synchronization

extension PeerReports {
  struct State {
    var heard: [DiskID: Heard] = [:]
    var remembered: [DiskID: RememberedDisk] = [:]
    /// Those whose disks are older than what is remembered of them.
    var putBack: [DiskID: Heard] = [:]
    /// The process that last said something by itself, for each disk.
    var callers: [DiskID: UInt64] = [:]

    /// Records how far a disk has come, if its process answers at the host's address. Returns the record of before if that
    /// is further: then the disk was restored from a backup.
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

  /// What the disks of one host know together.
  final class Shared: Sendable {
    let news = Event()
    let state = Mutex(State())
    let began = Instant.now
  }
}
