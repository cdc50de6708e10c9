/// A queue of numbered connections, the one that has waited longest first. Adding and removing take constant time.
struct IdleQueue {
  private typealias Links = (previous: Int?, next: Int?)

  /// The connection that has waited longest.
  private(set) var first: Int?
  private var last: Int?
  /// Indexed by connection number, which is reused and so stays small. Nil for connections that are not in the queue.
  private var links: [Links?] = []

  /// Adds a connection at the end, unless it is in the queue.
  mutating func append(_ number: Int) {
    while links.count <= number { links.append(nil) }
    guard links[number] == nil else { return }
    links[number] = (last, nil)
    if let last { links[last]?.next = number } else { first = number }
    last = number
  }

  /// Removes a connection, if it is in the queue.
  mutating func remove(_ number: Int) {
    guard number < links.count, let (previous, next) = links[number].take() else { return }
    if let previous { links[previous]?.next = next } else { first = next }
    if let next { links[next]?.previous = previous } else { last = previous }
  }
}
