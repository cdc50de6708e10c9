import KVCluster
import KVCore
import KVLinux
import KVStore

/// Adopting the first layout that a host learns. Any values on its disk at that point were stored without the knowledge
/// of other hosts.
extension Founding {
  /// Moves this host's values to `joining/`, except in the slots of which it is the sole owner in the first layout.
  /// Returns false, and moves the values back, if that fails.
  func prepareToJoin(_ layout: Layout, since record: LayoutAcceptor.Record) -> Bool {
    let agreed = record.layout.flatMap { $0.version == 1 && $0.cluster == layout.cluster ? $0 : nil }
    let first = layout.version == 1 ? layout : agreed
    let own = first?.member(of: layouts.ownDisk)
    // Rules that were made for this host's values must not delete or publish the values that another host brings.
    let isOnlyFounder = own != nil && first?.members.allSatisfy { $0.host == current.value.topology.hostName } == true
    // If the host was not standalone, its settings come from the cluster that this data directory was copied from.
    let isCopy = !current.value.topology.isStandalone && own != nil
    let dropsSettings = !layouts.isAdditionalDisk && !isOnlyFounder && !isCopy
    let droppedSlot = dropsSettings && layouts.settings.copy.version != .none ? SettingsVersion.key.slot : nil
    let isKept = { (slot: Slot) -> Bool in
      guard let first, let own, slot != droppedSlot else { return false }
      return first.view(of: slot).owners == [own]
    }
    // Block standalone commits, which would otherwise be left behind.
    store.suspendSoleOwnerWrites(true)
    do throws(SystemError) {
      let countBefore = store.usage.total.count.values
      if try store.joining.moveValuesToJoining(keeping: isKept) {
        layouts.joining.recordAddedValues(count: max(countBefore - store.usage.total.count.values, 1))
        layouts.logger.notice(
          "values that this host stored before it belonged to a cluster are being taken into the cluster")
      }
      // A new cluster has no settings record, unless it is made of copied data directories.
      if own != nil, !layouts.isAdditionalDisk, !layouts.settings.copy.hasSeenVersions {
        layouts.settings.copy.markUpToDate()
      }
      if !dropsSettings || layouts.settings.copy.discardPreJoinSettings() { return true }
      layouts.note(
        "cannot switch to layout \(layout.version): the file 'settings' cannot be written", as: \.obstacle)
      stayAlone()
      return false
    } catch {
      layouts.note(
        "cannot switch to layout \(layout.version): moving values to joining/ failed: \(error)", as: \.obstacle)
      stayAlone()
      return false
    }
  }

  /// Moves the values back from `joining/`, because the layout has not come into force after all.
  func stayAlone() {
    do throws(SystemError) { try store.joining.moveValuesBackFromJoining() } catch {
      // The next attempt, or the next start, finds the values in `joining/`.
      layouts.logger.error("values cannot be moved back from joining/: \(error)")
    }
    layouts.joining.markAllImported(since: layouts.joining.additionCount)
    updateHold()
  }
}
