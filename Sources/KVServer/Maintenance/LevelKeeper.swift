import KVCore
import KVLinux
import KVReplica
import KVStore
import Logging

/// A worker that records the levels of `LevelAgreement` in a store. The data directory decides for its host, and each
/// disk of `Disks=` follows it, so that the previous release also refuses a disk that is moved to another host.
struct LevelKeeper: Worker {
  let store: Store
  let level: ClusterLevel
  let current: CurrentCluster
  let failure: LevelFailure
  let logger: Logger
  let events: [Event]
  let pace = Duration.seconds(5)

  mutating func begin() async { await step() }

  mutating func step() async {
    let cluster = current.value
    let isDataDirectory = MemberName.disk(of: cluster.configuration.nodeName) == 0
    guard !store.isOpenedReadOnly else { return }
    do throws(SystemError) {
      try store.features.record(isDataDirectory ? level.dueRecord(cluster.topology) : level.own.record)
    } catch {
      let reason =
        error == .locked
        ? "another process, such as kvctl compress, has locked the store"
        : "the file 'format' cannot be written: \(error)"
      if failure.note(reason) { logger.warning("the upgrade cannot finish, because \(reason)") }
      return
    }
    _ = failure.note(nil)
    if isDataDirectory { level.noteRecorded(store.features.levels) }
  }
}
