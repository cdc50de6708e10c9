/// An operation on a key with versions, as its client saw it. Later versions have ids that sort first.
package struct VersionOperation: Sendable {
  /// What can change about a version.
  package struct Details: Hashable, Sendable {
    package var hasHold = false
    /// The day until which it is under compliance, which never comes; 0 for none.
    package var retainedDay = 0
    /// Nil if the answer does not show it.
    package var tagCount: Int? = 0

    package init() {}
  }

  package enum Kind: Sendable {
    /// A new version, with one of `ids`. `expected` must be the current one.
    case put(expected: String?)
    /// A new marker, with one of `ids`. It is refused if the key has no value.
    case delete
    case remove(String)
    case hold(String, Bool)
    case retain(String, day: Int)
    case tag(String, count: Int)
    /// A read of the key's value. `ids` has the version that it found, if any.
    case get
    case read(String, Details?)
    /// A listing that has shown `ids`, while other clients went on.
    case list
    /// All versions at rest, the oldest first.
    case survey([(id: String, details: Details)], current: String?)
  }

  package enum Result: Sendable {
    case done
    /// Its condition did not hold, or a lock has forbidden it.
    case refused
    /// There is no such version.
    case absent
    /// It certainly had no effect.
    case nothing
    /// It had one, will have one, or never will.
    case unknown
  }

  package var kind: Kind
  package var ids: [String] = []
  package let begun: Double
  package var ended: Double
  package var result: Result

  package init(_ kind: Kind, ids: [String] = [], begun: Double, ended: Double = .infinity, result: Result = .unknown) {
    (self.kind, self.ids, self.begun, self.ended, self.result) = (kind, ids, begun, ended, result)
  }
}

/// The judge of one key's history with versions. Its model is the list of the versions, with their locks and tags.
package struct VersionChecker {
  private struct Version: Hashable {
    let id: String
    let isMarker: Bool
    var details = VersionOperation.Details()
  }

  private struct State: Hashable {
    /// The oldest first.
    var versions: [Version] = []
    /// Whether the last one is the current one.
    var hasCurrent = false
    /// The last id that was given. So ids must rise, and none can come back.
    var lastID: String?

    var current: Version? { hasCurrent ? versions.last : nil }
    var value: Version? { current.flatMap { $0.isMarker ? nil : $0 } }
  }

  /// What clients call a value from before its key had versions.
  package static let unnumbered = "null"

  private let operations: [VersionOperation]
  private let firstID: String?
  private let promotes: Bool

  /// `firstID` is that of a value which the key had at first. If it `promotes`, the removal of the current version makes the one
  /// before it current.
  package init(_ operations: [VersionOperation], firstID: String?, promotes: Bool) {
    (self.operations, self.firstID, self.promotes) = (operations.filter { $0.result != .nothing }, firstID, promotes)
  }

  /// Whether one order of the operations explains all answers.
  package var isLinearizable: Bool {
    let first = State(
      versions: firstID.map { [Version(id: $0, isMarker: false)] } ?? [], hasCurrent: firstID != nil, lastID: firstID)
    let changing = operations.map(changingIDs(during:))
    return OrderSearch<State>(operations.map { ($0.begun, $0.ended) }).findsOrder(from: first) {
      states(after: operations[$0], $1, changing[$0])
    }
  }

  private func resolved(_ id: String) -> String { id == Self.unnumbered ? firstID ?? id : id }

  /// A listing is no snapshot. It may show or omit the versions that are made or removed meanwhile.
  private func changingIDs(during listing: VersionOperation) -> Set<String> {
    guard case .list = listing.kind else { return [] }
    let concurrent = operations.filter { $0.begun <= listing.ended && $0.ended >= listing.begun }
    return Set(
      concurrent.flatMap { operation -> [String] in
        switch operation.kind {
        case .put, .delete: operation.result == .refused ? [] : operation.ids
        case .remove(let id): operation.result == .refused ? [] : [resolved(id)]
        default: []
        }
      })
  }

  private func states(after operation: VersionOperation, _ state: State, _ changing: Set<String>) -> [State] {
    let fits: Bool
    switch operation.kind {
    case .put(let expected):
      return write(operation, state, isAllowed: expected.map { resolved($0) == state.current?.id } ?? true)
    case .delete: return write(operation, state, isAllowed: state.value != nil)
    case .remove(let id): return remove(id, operation.result, state)
    case .hold(let id, let isOn): return change(id, operation.result, state) { $0.hasHold = isOn }
    case .tag(let id, let count): return change(id, operation.result, state) { $0.tagCount = count }
    case .retain(let id, let day):
      return change(id, operation.result, state, if: { $0.retainedDay <= day }) { $0.retainedDay = day }
    case .get: fits = state.value?.id == operation.ids.first.map(resolved)
    case .read(let id, let details):
      let found = state.versions.first { $0.id == resolved(id) }
      fits = operation.result == .absent ? found == nil : found.map { $0.details.fits(details) } == true
    case .list:
      let shown = Set(operation.ids.map(resolved))
      fits = shown.symmetricDifference(state.versions.map(\.id)).isSubset(of: changing)
    case .survey(let all, let current):
      fits =
        state.current?.id == current.map(resolved)
        && state.versions.elementsEqual(all) { $0.id == resolved($1.id) && $0.details.fits($1.details) }
    }
    return fits ? [state] : []
  }

  private func write(_ operation: VersionOperation, _ state: State, isAllowed: Bool) -> [State] {
    guard operation.result != .refused else { return isAllowed ? [] : [state] }
    let isMarker = if case .delete = operation.kind { true } else { false }
    return operation.ids.filter { id in isAllowed && state.lastID.map { id < $0 } ?? true }.map {
      State(versions: state.versions + [Version(id: $0, isMarker: isMarker)], hasCurrent: true, lastID: $0)
    }
  }

  /// A removal may find the version absent because its own first attempt has removed it.
  private func remove(_ id: String, _ result: VersionOperation.Result, _ state: State) -> [State] {
    guard let place = state.versions.firstIndex(where: { $0.id == resolved(id) }) else {
      return result == .absent ? [state] : []
    }
    let details = state.versions[place].details
    let isLocked = details.hasHold || details.retainedDay > 0
    guard result != .refused, !isLocked else { return result == .refused && isLocked ? [state] : [] }
    var after = state
    after.versions.remove(at: place)
    if place == after.versions.count { after.hasCurrent = promotes && !after.versions.isEmpty }
    return [after]
  }

  private func change(
    _ id: String, _ result: VersionOperation.Result, _ state: State,
    if isAllowed: (VersionOperation.Details) -> Bool = { _ in true }, _ edit: (inout VersionOperation.Details) -> Void
  ) -> [State] {
    guard let place = state.versions.firstIndex(where: { $0.id == resolved(id) }) else {
      return result == .absent ? [state] : []
    }
    guard isAllowed(state.versions[place].details) else { return result == .refused ? [state] : [] }
    var after = state
    edit(&after.versions[place].details)
    return result == .done || result == .unknown ? [after] : []
  }
}

extension VersionOperation.Details {
  /// Whether they are as an answer has shown them, as far as it has.
  fileprivate func fits(_ shown: Self?) -> Bool {
    guard let shown else { return true }
    return hasHold == shown.hasHold && retainedDay == shown.retainedDay && tagCount == shown.tagCount ?? tagCount
  }
}
