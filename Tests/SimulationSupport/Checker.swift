/// An operation of a client as it saw it.
package struct ClientOperation: Sendable {
  package enum Kind: Sendable {
    case get, put, delete, create
    case exchange(expected: Int?)
    /// No client's: most copies are gone, and the value is now what one of these hosts had that are left.
    case loss(to: [Int?])
  }

  /// A kind of which the rest is still open.
  package enum Choice: Sendable {
    case get, put, delete, create, exchange
  }

  package enum Result: Hashable, Sendable {
    /// What a get found.
    case found(Int?)
    case done
    case refused
    /// It certainly had no effect.
    case nothing
    /// It had one, will have one, or never will.
    case unknown
  }

  package let key: Int
  package var kind: Kind
  package let value: Int
  /// Whether the client has asked for the very same before, and was not told what came of it.
  package var isRepeat = false
  package let begun: Double
  package var ended = Double.infinity
  package var result = Result.unknown

  /// An operation that begins at that time.
  package init(
    key: Int, kind: Kind, value: Int, isRepeat: Bool = false, begun: Double, ended: Double = .infinity,
    result: Result = .unknown
  ) {
    (self.key, self.kind, self.value, self.isRepeat) = (key, kind, value, isRepeat)
    (self.begun, self.ended, self.result) = (begun, ended, result)
  }
}

/// Whether one order of the operations explains all answers, each at a moment between its request and its answer: Wing and
/// Gong's search (1993) with Lowe's memory of where it has been (2017).
package struct Checker {
  private struct Place: Hashable {
    let taken: UInt64
    let state: Int?

    /// States are few and small.
    func hash(into hasher: inout Hasher) { hasher.combine(taken ^ UInt64(state ?? 0) << 58) }
  }

  private let operations: [ClientOperation]

  /// The operations on one key.
  package init(_ operations: [ClientOperation]) {
    self.operations = operations.filter { $0.result != .nothing }
    precondition(self.operations.count <= 64, "a history has at most 64 operations")
  }

  /// Whether that is so.
  package var isLinearizable: Bool {
    var required: UInt64 = 0
    for (index, operation) in operations.enumerated() where operation.ended < .infinity { required |= 1 << index }
    // For each set of answered operations and state, the sets of unanswered ones with which it was reached.
    var seen: [Place: [UInt64]] = [:]
    // Places with fewer unanswered operations are all visited before those with one more.
    var (stack, later) = ([Place(taken: 0, state: nil)], [Place]())
    while !stack.isEmpty || !later.isEmpty {
      if stack.isEmpty { swap(&stack, &later) }
      let place = stack.removeLast()
      if place.taken & required == required { return true }
      // Unanswered operations may be left out, so to have used more of them opens no further way.
      let (answered, used) = (Place(taken: place.taken & required, state: place.state), place.taken & ~required)
      if seen[answered]?.contains(where: { $0 & ~used == 0 }) == true { continue }
      seen[answered, default: []].append(used)
      var deadline = Double.infinity
      for index in operations.indices where place.taken >> index & 1 == 0 {
        deadline = min(deadline, operations[index].ended)
      }
      // What began first is tried first: it is last on the stack.
      for index in operations.indices.reversed()
      where place.taken >> index & 1 == 0 && operations[index].begun <= deadline {
        for state in Self.states(after: operations[index], place.state) {
          let next = Place(taken: place.taken | 1 << index, state: state)
          if required >> index & 1 == 1 { stack.append(next) } else { later.append(next) }
        }
      }
    }
    return false
  }

  private static func states(after operation: ClientOperation, _ state: Int?) -> [Int?] {
    if case .loss(let left) = operation.kind { return left }
    return step(operation, state).map { [$0] } ?? []
  }

  /// The state after the operation, or nil (of two) where it cannot have answered so.
  private static func step(_ operation: ClientOperation, _ state: Int?) -> Int?? {
    var fits: Bool
    var after: Int? = operation.value
    switch operation.kind {
    case .get:
      if case .found(let value) = operation.result, value != state { return nil }
      return .some(state)
    case .put, .loss: fits = true
    case .delete:
      fits = true
      after = nil
    case .create: fits = state == nil
    case .exchange(let expected): fits = state == expected
    }
    // While an earlier attempt's value is there, it is done.
    if operation.isRepeat, state == operation.value { fits = true }
    switch operation.result {
    case .done: return fits ? .some(after) : nil
    case .refused: return fits ? nil : .some(state)
    default: return .some(fits ? after : state)
    }
  }
}
