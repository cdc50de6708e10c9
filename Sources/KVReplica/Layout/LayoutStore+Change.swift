import KVCluster
import KVCore
import KVHTTP
import KVLinux
import KVStore
import Logging
import Synchronization

/// Putting a decided layout in force.
extension LayoutStore {
  /// Adopts a decided layout if it is newer than the present one. Copies in slots whose writes this disk has missed are
  /// first moved to `aside/`.
  func learn(_ layout: Layout) async {
    // Prepare before taking the layout lock, so that other tasks do not wait for the preparation.
    if layout.groups.indices.contains(where: layout.hasMultipleVoters) { await store.prepareToVote() }
    await store.changingLayout {
      var (acceptor, before) = state.withLock { ($0.acceptor, $0.file.record) }
      guard before.known.map({ $0.cluster == layout.cluster && $0.version < layout.version }) ?? mayJoin(layout) else {
        return
      }
      let layout = layout.withOwnerTables(like: before.known)
      guard acceptor.learn(layout) else { return }
      let isFirst = before.known == nil
      if isFirst, !founding.prepareToJoin(layout, since: before) { return }
      let isReady = setAsideLastCopies(layout, since: before.known) && setAsideMissed(layout, since: before)
      if isReady, let earlier = before.known, earlier.lists != layout.lists { saveFormerLists(upTo: earlier) }
      guard isReady,
        let file = voter.write(acceptor) ?? (!isFirst && mayAdoptWithoutSaving(layout) ? voter.contents(acceptor) : nil)
      else {
        if isFirst { founding.stayAlone() }
        return
      }
      note(nil, as: \.obstacle)
      activate(layout, file, acceptor)
      founding.endStandingAlone()
      log(layout, since: before.known)
    }
  }

  /// Adopts the layout of the host's data directory. A disk that was read-only may have handed over its copies without
  /// recording that.
  package func catchUpWithHost() async {
    if knownLayout != nil, let layout = host?.knownLayout { await learn(layout) }
  }

  /// Returns whether the node may follow a layout that its disk cannot record. A data directory without values uses the
  /// layout only for relaying. An additional disk learns it again from the data directory before it next serves.
  private func mayAdoptWithoutSaving(_ layout: Layout) -> Bool {
    if let host {
      return store.isOpenedReadOnly && host.knownLayout?.version ?? 0 >= layout.version && !host.isUnwritable
    }
    let lists = layout.lists + (knownLayout?.lists ?? [])
    return current.value.topology.storesOnlyOnOtherDisks
      && !lists.contains { $0.members.contains { $0.disk == ownDisk && $0.storesValues } }
  }

  /// Returns whether this host may adopt `layout` as its first. Its own peer list must name a member of the layout, so
  /// that a cluster that lists this host by mistake cannot take it over. A host with standalone values keeps serving
  /// them until the layout includes its disk, unless it only relays and so will never be included.
  private func mayJoin(_ layout: Layout) -> Bool {
    let configuration = current.value.configuration
    let names = configuration.peers.map(\.name)
    guard layout.members.contains(where: { names.contains($0.name) }) else { return false }
    return layout.member(of: ownDisk) != nil || !founding.servesAlone
      || configuration.isRelayOnlyHost(configuration.nodeName)
  }

  /// Applies a reloaded configuration, which may contain new addresses.
  package func applyReloadedConfiguration() async {
    await store.changingLayout {
      founding.updateStandaloneWhileLocked()
      let acceptor = state.withLock { $0.acceptor }
      guard let knownLayout, let file = voter.write(acceptor) else { return }
      activate(knownLayout, file, acceptor)
    }
    changes.signal()
  }

  /// Whether the file `layout` must be written again: either the last write failed, or values have copies and other
  /// disks have progressed beyond what the file records.
  var hasUnsavedProgress: Bool {
    if state.withLock({ $0.unwritable.text != nil }) { return true }
    guard knownLayout?.isReplicated == true else { return false }
    return reports.rememberedDisks != state.withLock { $0.file.remembered }
  }

  /// Saves the progress of the other disks, so that the next process can recognize a disk that was restored from a
  /// backup.
  package func saveProgress() async {
    await store.changingLayout {
      let (acceptor, isKnown) = state.withLock { ($0.acceptor, $0.file.record.known != nil) }
      if isKnown, let file = voter.write(acceptor) { state.withLock { $0.file.remembered = file.remembered } }
    }
  }

  /// Saves the former lists for the next process, which may have to finish the sweep. A failure is only logged: a full
  /// disk must not block the next layout, which may free its space.
  private func saveFormerLists(upTo layout: Layout) {
    let file = FormerListsFile(sweeps.formerLists.lists, upTo: layout)
    do {
      try file.write(in: store.dataDirectory.root)
      note(nil, as: \.unsavedLists)
    } catch {
      note("the data directory's file 'former' cannot be written: \(error)", as: \.unsavedLists)
    }
  }

  /// Moves values of given-up disks to `refused/` for the administrator, since they may be either needed or stale. This
  /// affects all values if this disk was given up and held the only copies, and otherwise the values that arrived by a
  /// move that ended early. Returns false if an error must block the layout.
  private func setAsideLastCopies(_ layout: Layout, since earlier: Layout?) -> Bool {
    guard let earlier, let member = earlier.member(of: ownDisk) else { return true }
    let isGivenUp =
      layout.version >= earlier.version + Layout.forcedVersionJumpMin
      && layout.membersGivenUp(since: earlier).contains(member)
    let slots =
      isGivenUp && isAdditionalDisk && earlier.current.copies == 1
      ? Set(layout.groups.indices.flatMap { Slot.all(inGroup: $0) }) : layout.orphanedSlots(at: member, since: earlier)
    if slots.isEmpty { return true }
    do throws(SystemError) { try store.groupFiles.refuseValues(of: slots) } catch {
      // A full disk must still adopt the layout. Values that it does not vote on stay in place, and count as stranded.
      guard isGivenUp || slots.contains(where: { layout.view(of: $0).hasVoter(member) }) else { return true }
      note("cannot switch to layout \(layout.version): moving values to refused/ failed: \(error)", as: \.obstacle)
      return false
    }
    return true
  }

  private func setAsideMissed(_ layout: Layout, since record: LayoutAcceptor.Record) -> Bool {
    guard let member = layout.member(of: ownDisk) else { return true }
    // A host that accepted the first layout has been a member from the beginning.
    let earlier = record.known ?? record.layout.flatMap { $0.version == 1 && $0.cluster == layout.cluster ? $0 : nil }
    if layout.version == 1 { return true }
    for group in 0..<Slot.groupCount {
      if let earlier, earlier.groups[group] == layout.groups[group] { continue }
      let missed = Slot.all(inGroup: group).filter { slot in
        guard layout.view(of: slot).hasVoter(member) else { return false }
        return earlier.map { !layout.mayKeepCopies(slot, at: member, since: $0) } ?? true
      }
      if missed.isEmpty { continue }
      do throws(SystemError) {
        let count = try store.groupFiles.setAside(group: group, where: Set(missed).contains)
        guard count > 0 else { continue }
        logSetAside(valueCount: count)
      } catch {
        note(
          "cannot switch to layout \(layout.version): moving outdated values to aside/ failed: \(error)", as: \.obstacle
        )
        return false
      }
    }
    return true
  }

  func logSetAside(valueCount: Int) {
    guard valueCount > 0 else { return }
    logger.warning("outdated values were moved to aside/", metadata: ["values": "\(valueCount)"])
  }

  /// Records a recurring error in the given field, and logs it at a limited rate. Such an error recurs with every
  /// message from another host while its cause lasts. Pass nil after a success.
  package func note(_ text: String?, as error: WritableKeyPath<State, ErrorLogThrottle>) {
    guard state.withLock({ $0[keyPath: error].note(text, at: .now) }), let text else { return }
    logger.error("\(text)")
  }

  /// Puts a recorded layout in force, in three steps. First, single-copy writes stop in the groups that now have other
  /// owners. Next, requests under the previous layout are refused. Finally, once none of those is in flight, peers are
  /// answered under the new layout.
  func activate(_ layout: Layout, _ file: LayoutFile.Contents, _ acceptor: LayoutAcceptor) {
    store.groupFiles.createAsideDirectory()
    store.votes.setMember(layout.member(of: ownDisk) ?? Member(0))
    // A host that is given up no longer commits any write on its own.
    let isLost = layout.member(of: ownDisk).map(layout.lost.contains) ?? false
    store.set(
      layout.groups.indices.map { group in
        GroupOwnership(epoch: layout.groups[group].epoch, isShared: isLost || layout.hasMultipleVoters(group))
      })
    store.features.isReplicated = layout.current.copies > 1
    store.suspendSoleOwnerWrites(false)
    current.install(layout, disk: ownDisk, known: file.addresses)
    state.withLock { state in
      (state.acceptor, state.file) = (acceptor, file)
      // Update under the lock, so that no heartbeat combines this layout with the progress of the previous one.
      moves.follow(layout)
      sweeps.follow(layout)
    }
    store.waitForCommitsInFlight()
    state.withLock { $0.answering = layout }
    holdChanged.signal()
    changes.signal()
  }

  private func log(_ layout: Layout, since earlier: Layout?) {
    guard !isAdditionalDisk else { return }
    let lost = layout.members.filter { layout.lost.contains($0.member) }.map(\.name)
    if !lost.isEmpty, layout.lost != earlier?.lost {
      logger.warning(
        "hosts are given up, with what only they stored", metadata: ["hosts": "\(lost.joined(separator: " "))"])
    }
    guard earlier?.lists != layout.lists else { return }
    logger.notice(
      "a layout is in force",
      metadata: [
        "version": "\(layout.version)", "hosts": "\(layout.current.members.map(\.name).joined(separator: " "))",
        "changing_to": "\(layout.next?.members.map(\.name).joined(separator: " ") ?? "-")",
      ])
  }
}
