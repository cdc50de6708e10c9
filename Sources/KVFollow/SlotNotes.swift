import KVCore
import Synchronization

/// The digests that a slot or a group has in both clusters. Their ballots differ, so the two are never equal.
package struct DigestPair: Equatable, Sendable {
  package let source: UInt64
  package let target: UInt64

  /// Nil if either is unsettled.
  package init?(source: UInt64?, target: UInt64?) {
    guard let source, let target else { return nil }
    (self.source, self.target) = (source, target)
  }
}

/// For each slot, the digests of two listings that needed no work. That stays true at any age, so the notes are a cache: a lost or torn
/// one only costs a visit.
package final class SlotNotes: Sendable {
  private struct Note {
    /// Of the terms, the pair and the time below.
    var hash: UInt64 = 0
    /// When the slot is to be visited anyway, since 1970.
    var dueSeconds: UInt32 = 0
    /// How many values the source had there.
    var valueCount: UInt32 = 0
  }

  private struct State {
    var notes = [Note](repeating: Note(), count: Slot.count)
    /// The groups all of whose slots had notes.
    var groups: [Int: (pair: DigestPair, dueSeconds: UInt32)] = [:]
  }

  package static let noteBytes = 16
  /// Each slot is visited so often at least, and at different times.
  private static let lifetimeSeconds: Int64 = 7 * 86_400

  private let termsHash: UInt64
  private let state = Mutex(State())

  /// `terms` has all that decides whether two listings need work. Notes that were made on other terms fit no pair.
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

  /// A group's part of what `init` reads.
  package func bytes(ofGroup group: Int) -> [UInt8] {
    var writer = ByteWriter()
    for note in state.withLock({ state in Slot.all(inGroup: group).map { state.notes[$0.number] } }) {
      writer.write(note.hash)
      writer.write(note.dueSeconds)
      writer.write(note.valueCount)
    }
    return writer.bytes
  }

  /// How many values the source has, as far as noted.
  package var valueCount: Int { state.withLock { $0.notes.reduce(0) { $0 + Int($1.valueCount) } } }

  /// The groups to be visited, by the digests of all groups.
  package func groups(source: SlotsAnswer, target: SlotsAnswer, atMilliseconds now: Int64) -> [Int] {
    let known = state.withLock { $0.groups }
    return (0..<Slot.groupCount).filter { group in
      let pair = DigestPair(source: source.groupDigests[group], target: target.groupDigests[group])
      return known[group].map { $0.pair != pair || $0.dueSeconds <= now / 1000 } ?? true
    }
  }

  /// The places to be visited, by the digests of a group's slots. If there are none, the group is noted.
  func places(of group: Int, source: SlotsAnswer, target: SlotsAnswer, atMilliseconds now: Int64) -> [Int] {
    state.withLock { state in
      var dueSeconds = UInt32.max
      let places = Slot.all(inGroup: group).filter { slot in
        guard let pair = DigestPair(source: source.slotDigests[slot.place], target: target.slotDigests[slot.place])
        else { return true }
        // Neither has a key there.
        if pair.source == 0, pair.target == 0 { return false }
        let note = state.notes[slot.number]
        dueSeconds = min(dueSeconds, note.dueSeconds)
        return note.hash != hash(pair, note.dueSeconds) || note.dueSeconds <= now / 1000
      }
      let pair = DigestPair(source: source.groupDigests[0], target: target.groupDigests[0])
      state.groups[group] = pair.flatMap { places.isEmpty ? ($0, dueSeconds) : nil }
      return places.map(\.place)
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
