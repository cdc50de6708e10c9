import KVCluster
import KVCore
import KVLinux
import KVStore
import Logging

/// Rejoining with a disk that was restored from a backup, if the other owners of its keys are a quorum (`LostVotes`).
///
/// The disk may hold values that were deleted since, and the other owners forget deletions after a while. So it rejoins
/// as a new, empty disk, and gets the current values from them.
extension LayoutStore {
  /// Moves all values to `aside/` and gives the disk a new id. If the operation fails midway or the process ends, it is
  /// repeated, and the disk has no vote until then.
  func rejoinAsEmptyDisk() async {
    await store.changingLayout {
      guard let knownLayout else { return }
      var acceptor = LayoutAcceptor(LayoutAcceptor.Record(), horizon: store.votes.ignoredRoundCounterMax)
      _ = acceptor.learn(knownLayout)
      var count = 0
      do throws(SystemError) {
        for group in 0..<Slot.groupCount { count += try store.groupFiles.setAside(group: group) { _ in true } }
        guard let file = voter.write(acceptor) else { return }
        try store.votes.resetIdentity(as: .random())
        reports.begin(as: ownDisk)
        moves.resetProgress()
        activate(knownLayout, file, acceptor)
      } catch {
        return logger.error("what is on a disk that was put back cannot be put aside, and is tried again: \(error)")
      }
      logger.warning(
        "the data directory had gone back; the others have what counts, and bring this disk up to it as if it were new",
        metadata: ["put_aside": "\(count)"])
    }
  }
}
