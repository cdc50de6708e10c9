/// The search for one order of operations that explains all answers, each at a moment between its request and its answer: Wing and
/// Gong's search (1993) with Lowe's memory of where it has been (2017).
struct OrderSearch<State: Hashable> {
  private struct Place: Hashable {
    let taken: UInt128
    let state: State

    func hash(into hasher: inout Hasher) {
      hasher.combine(UInt64(truncatingIfNeeded: taken ^ taken >> 64))
      hasher.combine(state)
    }
  }

  /// When each operation began and ended. One without an answer never ends, and may be left out.
  private let spans: [(begun: Double, ended: Double)]

  init(_ spans: [(begun: Double, ended: Double)]) {
    precondition(spans.count <= 128, "a history has at most 128 operations")
    self.spans = spans
  }

  /// `states` returns what the operation with an index can make of a state; nothing if it cannot have answered as it did.
  func findsOrder(from first: State, _ states: (Int, State) -> [State]) -> Bool {
    var required: UInt128 = 0
    for (index, span) in spans.enumerated() where span.ended < .infinity { required |= 1 << index }
    // For each set of answered operations and state, the sets of unanswered ones with which it was reached.
    var seen: [Place: [UInt128]] = [:]
    // Places with fewer unanswered operations are all visited before those with one more.
    var (stack, later) = ([Place(taken: 0, state: first)], [Place]())
    while !stack.isEmpty || !later.isEmpty {
      if stack.isEmpty { swap(&stack, &later) }
      let place = stack.removeLast()
      if place.taken & required == required { return true }
      // Unanswered operations may be left out, so to have used more of them opens no further way.
      let (answered, used) = (Place(taken: place.taken & required, state: place.state), place.taken & ~required)
      if seen[answered]?.contains(where: { $0 & ~used == 0 }) == true { continue }
      seen[answered, default: []].append(used)
      var deadline = Double.infinity
      for index in spans.indices where place.taken >> index & 1 == 0 { deadline = min(deadline, spans[index].ended) }
      // What began first is tried first: it is last on the stack.
      for index in spans.indices.reversed() where place.taken >> index & 1 == 0 && spans[index].begun <= deadline {
        for state in states(index, place.state) {
          let next = Place(taken: place.taken | 1 << index, state: state)
          if required >> index & 1 == 1 { stack.append(next) } else { later.append(next) }
        }
      }
    }
    return false
  }
}
