import KVCluster
import SimulationSupport

/// A scripted schedule for a case that random ones meet once in tens of thousands. It must pass with any seed, and fails if it has not
/// reached its case. Its history is judged like any other.
struct Story: Sendable {
  static let all = [lateRound, lateLesson, lateRepeat, minorityLeft, lateWriteOfLostHosts, ownerStays]

  /// So many hosts own the key at first.
  var copies = 3
  var handsOver = false
  let script: @Sendable (Stage) -> Void

  /// A round has heard of a value from an owner that missed its deletion, and goes on after the deletion is forgotten.
  static let lateRound = Story { stage in
    stage.operate(.put, at: 0)
    stage.without(2) { _ = stage.operate(.delete, at: 0) }
    stage.reach("one owner has missed a deletion", if: stage.kind(at: 2) == .value)
    stage.holdMessages { $0.source.index == 3 && $0.target.index != 2 }
    RoundRun(stage.hosts[3], 0, .settling) { _, _ in }?.start()
    stage.run(forTicks: 15)
    stage.reach("a round waits for its second promise", if: stage.heldCount == 2)
    stage.hold { if case .process(let host, _, _) = $0 { host.index == 3 } else { false } }
    Repairer(stage.hosts[0]).repair(0)
    stage.run()
    Repairer(stage.hosts[0]).purge(0)
    stage.run()
    stage.reach("the deletion is forgotten", if: (0..<3).allSatisfy { stage.kind(at: $0) == nil })
    stage.release()
    stage.operate(.get, at: 0)
  }

  /// A repair waits for bytes, while its key moves away, is deleted and forgotten, and moves back.
  static let lateLesson = Story { stage in
    stage.without(2) { _ = stage.operate(.put, at: 0) }
    stage.holdMessages { $0 is Call && $0.source.index == 2 && $0.target.index == 0 }
    Repairer(stage.hosts[0]).repair(0)
    stage.run()
    stage.reach("a repair waits", if: stage.heldCount > 0 && stage.kind(at: 2) == nil)
    stage.disarm()
    stage.move(to: [3, 4, 0, 1, 2])
    stage.operate(.delete, at: 0)
    Repairer(stage.hosts[0]).purge(0)
    stage.run()
    stage.move(to: [2, 3, 4, 0, 1])
    stage.reach("the deletion is forgotten", if: (2..<5).allSatisfy { stage.kind(at: $0) == nil })
    stage.release()
    stage.without(4) { _ = stage.operate(.get, at: 2) }
  }

  /// A repeated write is handed to a second owner, and reaches the first after the client's next write.
  static let lateRepeat = Story(handsOver: true) { stage in
    let first = stage.operate(.put, at: 3)
    stage.holdMessages { $0.source.index == 3 && $0.target.index == 0 }
    stage.operate(.put, at: 3, repeating: first)
    stage.reach("the bytes and the order of a repeated write are late", if: stage.heldCount == 2)
    stage.operate(.put, at: 4)
    stage.release()
    let read = stage.operate(.get, at: 4)
    stage.reach("the repeated write is made last", if: read.result == .found(first.value))
  }

  /// The one owner that stays has missed a write, and the key switches once it and one of the new owners are ready.
  static let ownerStays = Story { stage in
    let write = stage.without(2) { stage.operate(.put, at: 0) }
    stage.reach("one owner has missed a write", if: write.result == .done && stage.kind(at: 2) == nil)
    // The new owner's reading would bring the write there.
    stage.holdMessages { $0.source.index == 3 && $0.target.index == 2 }
    stage.without(4) { stage.move(to: [2, 3, 4, 0, 1]) }
    stage.disarm()
    stage.reach("one new owner has it", if: stage.kind(at: 3) == .value && stage.kind(at: 4) == nil)
    stage.without(3) { _ = stage.operate(.get, at: 2) }
  }

  /// Two of the three hosts with the latest write are given up, and a reader misses the third.
  static let minorityLeft = Story(copies: 5) { stage in
    stage.operate(.put, at: 0)
    let write = stage.without(0, 1) { stage.operate(.put, at: 2) }
    stage.reach("three of five owners have a write", if: write.result == .done)
    stage.giveUp(3, 4)
    stage.without(2) { _ = stage.operate(.get, at: 0) }
    stage.reach("the write is read", if: stage.operate(.get, at: 0).result == .found(write.value))
  }

  /// A write reaches the last owner after the other two were given up, and a client has read the value from before.
  static let lateWriteOfLostHosts = Story { stage in
    let old = stage.operate(.put, at: 0)
    stage.holdMessages { $0.kind == .accept && $0.target.index == 0 }
    let write = stage.operate(.put, at: 1)
    stage.reach("a write is acknowledged and late", if: write.result == .done && stage.heldCount > 0)
    stage.disarm()
    stage.giveUp(1, 2)
    var loss = ClientOperation(key: 0, kind: .loss(to: [old.value]), value: 0, begun: stage.world.now)
    (loss.ended, loss.result) = (stage.world.now + 1, .done)
    stage.world.history.append(loss)
    stage.reach("the write is lost", if: stage.operate(.get, at: 0).result == .found(old.value))
    stage.release()
    stage.operate(.get, at: 0)
  }
}
