import KVCore

/// A cache with a limited number of entries, which evicts by the CLOCK algorithm.
package struct RecentlyUsed<Value> {
  /// A cache entry. `isReferenced` is CLOCK's reference bit.
  private struct Slot {
    let key: Key
    let value: Value
    var isReferenced = false
  }

  private let countMax: Int
  private var slots: [Slot?] = []
  private var slotIndexByKey: [Key: Int] = [:]
  private var clockHand = 0

  package init(countMax: Int) { self.countMax = countMax }

  func contains(_ key: Key) -> Bool { slotIndexByKey[key] != nil }

  /// Returns a key's value, and marks it as recently used.
  package mutating func find(_ key: Key) -> Value? {
    guard let place = slotIndexByKey[key] else { return nil }
    slots[place]?.isReferenced = true
    return slots[place]?.value
  }

  /// Inserts a value, and returns the value that it replaced or evicted, if any.
  package mutating func insert(_ value: Value, _ key: Key) -> Value? {
    let place = slotIndexByKey[key] ?? nextSlotIndex()
    let old = slots[place]
    if let old, old.key != key { slotIndexByKey[old.key] = nil }
    slots[place] = Slot(key: key, value: value)
    slotIndexByKey[key] = place
    return old?.value
  }

  mutating func remove(_ key: Key) -> Value? {
    guard let place = slotIndexByKey.removeValue(forKey: key) else { return nil }
    defer { slots[place] = nil }
    return slots[place]?.value
  }

  /// Empties the cache and returns the removed values.
  mutating func removeAll() -> [Value] {
    defer { (slots, slotIndexByKey, clockHand) = ([], [:], 0) }
    return slots.compactMap { $0?.value }
  }

  private mutating func nextSlotIndex() -> Int {
    if slots.count < countMax {
      slots.append(nil)
      return slots.count - 1
    }
    while slots[clockHand]?.isReferenced == true {
      slots[clockHand]?.isReferenced = false
      clockHand = (clockHand + 1) % countMax
    }
    defer { clockHand = (clockHand + 1) % countMax }
    return clockHand
  }
}
