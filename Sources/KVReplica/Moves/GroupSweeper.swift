import KVCluster
import KVCore
import KVLinux
import KVStore

/// Removes what has become others' once they have it.
struct GroupSweeper: Sendable {
  private static let pace = Duration.milliseconds(500)
  /// How long after owners gave no answer they are asked again.
  private static let retryPause = Duration.seconds(10)

  /// What its owners say of a key that lies here.
  private enum Word {
    /// Most of them hold what lies here at that ballot, or something later.
    case taken(Ballot)
    /// Most of them hold nothing, or something earlier.
    case lacked(Held)
    /// It cannot be read here, or its bytes are damaged there.
    case doubtful
    case silence
  }

  package let layouts: LayoutStore
  package let acceptors: Acceptors

  /// Goes on until the task is cancelled.
  package func run() async {
    var pause = Self.pace
    while await IOExecutor.current.wait(until: .after(pause)) == .timedOut {
      pause = Self.pace
      guard let layout = layouts.known else { continue }
      for group in layouts.beginSweep().sorted() {
        let isPresent = !Task.isCancelled && layouts.known?.version == layout.version
        let isSwept = isPresent ? await sweep(group, layout) : false
        if isSwept { continue }
        layouts.sweepAgain(group)
        if isPresent { pause = Self.retryPause }
      }
      layouts.endSweep()
    }
  }

  /// False if it is to be done again.
  private func sweep(_ group: Int, _ layout: Layout) async -> Bool {
    let member = layouts.current.value.topology.ownMember
    let epoch = layout.groups[group].epoch
    let isCurrent: @Sendable () -> Bool = { layouts.epoch(of: group) == epoch }
    let isForeign: @Sendable (Slot) -> Bool = { slot in
      let view = layout.view(of: slot)
      return !view.isMoving && member.map { !view.hasVoter($0) } ?? true
    }
    // What cannot be read or removed now is found again after the next change, or start.
    guard let keys = try? await acceptors.store.keys(of: group, where: isForeign) else { return true }
    // A sole owner needs no tombstones: no other member votes about the group, and a later owner begins with nothing.
    if !layout.isShared(group) { try? await acceptors.store.forgetDeletions(of: group, if: isCurrent) }
    var (isWhole, asideCount) = (true, 0)
    for key in keys {
      switch await word(about: key, layout) {
      case .taken(let ballot): try? await acceptors.store.remove(key, holding: ballot, if: isCurrent)
      case .lacked(let held) where layouts.hasOwned(key.slot):
        if held.descriptor.kind == .deletion {
          try? await acceptors.store.remove(key, holding: held.ballot, if: isCurrent)
        } else if (try? await acceptors.store.setAside(key, holding: held.ballot, if: isCurrent)) == true {
          asideCount += 1
        }
      // It was left behind in another way than by a move, and is for a person to decide about.
      case .lacked, .doubtful: continue
      case .silence: isWhole = false
      }
    }
    layouts.logSetAside(valueCount: asideCount)
    return isWhole
  }

  /// What the key's owners say of what lies here. Only that most of them hold the same, or something later, with its
  /// bytes, says that this can be removed.
  private func word(about key: Key, _ layout: Layout) async -> Word {
    guard let held = try? await acceptors.store.held(key) else { return .doubtful }
    var (taking, silent, isDamaged) = (0, 0, false)
    let owners = layout.view(of: key.slot).owners
    // A host that was given up will not answer.
    for owner in owners where !layout.lost.contains(owner) {
      switch await acceptors.ask(.read, key, of: owner, layout, source: nil) {
      case .answer(.holds(let testimony), let member) where member == owner:
        guard let theirs = testimony.held, Self.isTaken(held, by: theirs) else { continue }
        if theirs.hasBytes { taking += 1 } else { isDamaged = true }
      default: silent += 1
      }
      if 2 * taking > owners.count { return .taken(held.ballot) }
    }
    if 2 * (taking + silent) > owners.count { return .silence }
    return isDamaged ? .doubtful : .lacked(held)
  }

  /// Where a round about what was there already has come to no owner but this node, the others hold it at an earlier ballot:
  /// the bytes are the same.
  private static func isTaken(_ held: Held, by theirs: Held) -> Bool {
    theirs.ballot >= held.ballot
      || theirs.descriptor.upload == held.descriptor.upload && theirs.descriptor.checksum == held.descriptor.checksum
  }
}
