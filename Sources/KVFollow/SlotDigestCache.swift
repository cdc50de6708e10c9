import KVCore
import Synchronization

/// The digests of one slot or group in the source and the target. The clusters' ballots differ, so the two digests
/// cannot be compared with each other.
package struct DigestPair: Equatable, Sendable {
  package let source: UInt64
  package let target: UInt64

  /// Returns nil if either digest is missing because the slot is unsettled.
  package init?(source: UInt64?, target: UInt64?) {
    guard let source, let target else { return nil }
    (self.source, self.target) = (source, target)
  }
}

/// For each slot, the pair of digests of two listings that needed no work, so that the slot can be skipped while both
/// digests are unchanged.
///
/// A note stays true at any age, so the notes are only a cache: a lost or torn note merely costs a visit.
package final class SlotDigestCache: Sendable {
  /// The record of one slot that needed no work.
  private struct Note {
    /// A hash of the terms, the pair of digests and `dueSeconds`.
    var hash: UInt64 = 0
    /// The time, since 1970, at which the slot must be visited even if it has not changed.
    var dueSeconds: UInt32 = 0
    /// The number of values that the source had in the slot.
    var valueCount: UInt32 = 0
  }

  private struct State {
    var notes = [Note](repeating: Note(), count: Slot.count)
    /// The digests of the groups in which every slot had a valid note.
    var groups: [Int: (pair: DigestPair, dueSeconds: UInt32)] = [:]
  }

  package static let noteBytes = 16
  /// The maximum time between two visits to a slot. Each slot's lifetime is shortened by a different amount, to spread
  /// the visits.
  private static let lifetimeSeconds: Int64 = 7 * 86_400

  private let termsHash: UInt64
  private let state = Mutex(State())

  /// Loads the `saved` notes. `terms` must contain every option that affects whether two listings need work; notes that
  /// were made with other terms never match.
  package init(terms: String, saved: [UInt8] = []) {
    termsHash = FNV1a.hash(terms.utf8)
    var reader = ByteReader(saved)
    state.withLock { state in
      for index in state.notes.indices {
        guard
          let note = try? Note(hash: reader.integer64(), dueSeconds: reader.integer32(), valueCount: reader.integer32())
        else { return }
        state.notes[index] = note
      }
    }
  }

  /// Returns one group's part of the encoding that `init` reads.
  package func bytes(ofGroup group: Int) -> [UInt8] {
    var writer = ByteWriter()
    for note in state.withLock({ state in Slot.all(inGroup: group).map { state.notes[$0.number] } }) {
      writer.write(note.hash)
      writer.write(note.dueSeconds)
      writer.write(note.valueCount)
    }
    return writer.bytes
  }

  /// The number of values in the source, according to the notes.
  package var valueCount: Int { state.withLock { $0.notes.reduce(0) { $0 + Int($1.valueCount) } } }

  /// Returns the groups that need a visit, given both clusters' digests of all groups.
  package func groupsToCompare(source: SlotsResponse, target: SlotsResponse, atMilliseconds now: Int64) -> [Int] {
    let known = state.withLock { $0.groups }
    return (0..<Slot.groupCount).filter { group in
      let pair = DigestPair(source: source.groupDigests[group], target: target.groupDigests[group])
      return known[group].map { $0.pair != pair || $0.dueSeconds <= now / 1000 } ?? true
    }
  }

  /// Records that neither cluster has a key of the prefix in a group, as listings after these digests have shown.
  package func noteEmpty(group: Int, source: SlotsResponse, target: SlotsResponse, atMilliseconds now: Int64) {
    let pair = DigestPair(source: source.groupDigests[group], target: target.groupDigests[group])
    let dueSeconds = UInt32(clamping: now / 1000 + Self.lifetimeSeconds)
    state.withLock { $0.groups[group] = pair.map { ($0, dueSeconds) } }
  }

  /// Returns the places of the slots that need a visit, given both clusters' digests of the group's slots. If there are
  /// none, records the group's digests.
  func slotPositionsToCompare(of group: Int, source: SlotsResponse, target: SlotsResponse, atMilliseconds now: Int64)
    -> [Int]
  {
    state.withLock { state in
      var dueSeconds = UInt32.max
      let places = Slot.all(inGroup: group).filter { slot in
        guard
          let pair = DigestPair(
            source: source.slotDigests[slot.indexInGroup], target: target.slotDigests[slot.indexInGroup])
        else { return true }
        // The slot is empty in both clusters.
        if pair.source == 0, pair.target == 0 { return false }
        let note = state.notes[slot.number]
        dueSeconds = min(dueSeconds, note.dueSeconds)
        return note.hash != hash(pair, note.dueSeconds) || note.dueSeconds <= now / 1000
      }
      let pair = DigestPair(source: source.groupDigests[0], target: target.groupDigests[0])
      state.groups[group] = pair.flatMap { places.isEmpty ? ($0, dueSeconds) : nil }
      return places.map(\.indexInGroup)
    }
  }

  func note(_ slot: Slot, _ pair: DigestPair, valueCount: Int, dueMilliseconds: Int64?, atMilliseconds now: Int64) {
    let lifetime = Self.lifetimeSeconds - Self.lifetimeSeconds / 2 * Int64(slot.number) / Int64(Slot.count)
    let dueSeconds = UInt32(clamping: min(now / 1000 + lifetime, dueMilliseconds.map { $0 / 1000 + 1 } ?? .max))
    let note = Note(hash: hash(pair, dueSeconds), dueSeconds: dueSeconds, valueCount: UInt32(clamping: valueCount))
    state.withLock { $0.notes[slot.number] = note }
  }

  private func hash(_ pair: DigestPair, _ dueSeconds: UInt32) -> UInt64 {
    FNV1a.hash(numbers: [termsHash, pair.source, pair.target, UInt64(dueSeconds)])
  }
}
