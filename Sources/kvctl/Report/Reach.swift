import KVCluster
import KVCore

/// Which share of the keys can be read and written while some hosts are away and others take no values.
struct Reach: Equatable, Sendable {
  private var slots = Availability()

  /// `silent` are the names of hosts that do not answer, `full` those that only give values.
  init(_ layout: Layout, silent: Set<String>, full: Set<String>) {
    guard !silent.isEmpty || !full.isEmpty else { return }
    let readable = Set(layout.members.filter { !silent.contains($0.name) }.map(\.member))
    let writable = readable.subtracting(layout.members.filter { full.contains($0.name) }.map(\.member))
    slots.count(0..<Slot.count, of: layout, answering: readable, writable: writable)
  }

  /// What is said if clients notice nothing.
  static let harmless = "All values can still be read and written."

  /// The effect on clients, as a sentence.
  var description: String {
    let (unreadable, unwritable) = (slots.unreadable, slots.unwritable)
    if unwritable == 0 { return Self.harmless }
    if unreadable == 0 { return "\(Self.share(unwritable)) of the keys cannot be written; all can be read." }
    if unreadable == unwritable { return "\(Self.share(unreadable)) of the keys cannot be read or written." }
    return "\(Self.share(unwritable)) of the keys cannot be written, \(Self.share(unreadable)) not even read."
  }

  /// Never 0 % of something, nor all of it if a part is left.
  private static func share(_ slotCount: Int) -> String {
    let percent = (slotCount * 100 + Slot.count / 2) / Slot.count
    return "\(slotCount == Slot.count ? 100 : min(max(percent, 1), 99)) %"
  }
}
