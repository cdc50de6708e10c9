/// An operation of a client as it saw it.
package struct ClientOperation: Sendable {
  package enum Kind: Sendable {
    case get, put, delete, create
    case exchange(expected: Int?)
    /// A deletion of that value only.
    case remove(expected: Int)
    /// A change of the value's label, which stands for its tags.
    case relabel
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
  /// What `relabel` sets, what a get has seen, or the highest that a loss may bring back. A new value has 0.
  package var label: Int?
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

/// The judge of one key's history without versions.
package struct Checker {
  /// A state is a value plus so many times its label.
  private static let labelUnit = 1 << 32

  private let operations: [ClientOperation]

  /// The operations on one key.
  package init(_ operations: [ClientOperation]) { self.operations = operations.filter { $0.result != .nothing } }

  /// Whether one order of the operations explains all answers.
  package var isLinearizable: Bool {
    OrderSearch<Int?>(operations.map { ($0.begun, $0.ended) }).findsOrder(from: nil) {
      Self.states(after: operations[$0], $1)
    }
  }

  private static func states(after operation: ClientOperation, _ state: Int?) -> [Int?] {
    if case .loss(let left) = operation.kind {
      return left.flatMap { value in (0...(operation.label ?? 0)).map { label in value.map { $0 + label * labelUnit } }
      }
    }
    return step(operation, state).map { [$0] } ?? []
  }

  /// The state after the operation, or nil (of two) where it cannot have answered so.
  private static func step(_ operation: ClientOperation, _ state: Int?) -> Int?? {
    let present = state.map { $0 % labelUnit }
    var fits: Bool
    var after: Int? = operation.value
    switch operation.kind {
    case .get:
      if case .found(let value) = operation.result, value != present { return nil }
      if let label = operation.label, let state, state / labelUnit != label { return nil }
      return .some(state)
    case .put, .loss: fits = true
    case .delete:
      fits = true
      after = nil
    case .create: fits = state == nil
    case .exchange(let expected): fits = present == expected
    case .remove(let expected): (fits, after) = (present == expected, nil)
    case .relabel: (fits, after) = (state != nil, present.map { $0 + (operation.label ?? 0) * labelUnit })
    }
    // While an earlier attempt's value is there, it is done.
    if operation.isRepeat, present == operation.value { fits = true }
    switch operation.result {
    case .done: return fits ? .some(after) : nil
    case .refused: return fits ? nil : .some(state)
    default: return .some(fits ? after : state)
    }
  }
}
