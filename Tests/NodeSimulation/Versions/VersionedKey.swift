import KVCore
import SimulationSupport
import Synchronization

/// A key with versions, and what its clients have asked and were told.
final class VersionedKey: Sendable {
  /// A bucket with versioning and Object Lock.
  static let bucket = "vault"
  /// A prefix with only a keep rule.
  static let keptPrefix = "kept/"
  /// What stands for the value of a marker.
  static let marker = 0
  /// The checker takes 128 operations, and the checks at rest need some.
  private static let operationsMax = 90

  /// All that is known of the key at one time.
  struct State {
    /// With the value of each PUT.
    var operations: [(operation: VersionOperation, value: Int?)] = []
    /// The value of each id that a client has seen; nil if no answer has shown it.
    var values: [String: Int?] = [:]
    var removedIDs: Set<String> = []

    func id(of value: Int) -> String? { values.first { $0.value == value }?.key }
  }

  let name: String
  /// The value that it has before it gets versions.
  let firstValue: Int?
  private let driver: Driver
  private let state = Mutex(State())

  init(_ name: String, firstValue: Int? = nil, _ driver: Driver) {
    (self.name, self.firstValue, self.driver) = (name, firstValue, driver)
  }

  var isInBucket: Bool { name.hasPrefix("\(Self.bucket)/") }
  /// Without the padding of a long name.
  var title: String { String(name.prefix { $0 != "-" }) }
  var hasRoom: Bool { state.withLock { $0.operations.count { $0.operation.result != .nothing } } < Self.operationsMax }

  /// The ids that clients know, the newest first. In the bucket they also know the name of the first value.
  func ids(withRemoved: Bool) -> [String] {
    state.withLock { state in
      let unnumbered = isInBucket && firstValue.map { state.id(of: $0) == nil } == true
      return (state.values.keys.sorted() + (unnumbered ? [VersionChecker.unnumbered] : []))
        .filter { withRemoved || !state.removedIDs.contains($0) }
    }
  }

  func value(of id: String) -> Int? {
    id == VersionChecker.unnumbered ? firstValue : state.withLock { $0.values[id] ?? nil }
  }

  /// A restore of the cluster sets it back.
  var history: State {
    get { state.withLock { $0 } }
    set { state.withLock { $0 = newValue } }
  }

  /// Notes that an answer has shown a version.
  func learn(_ id: String, value: Int?) throws {
    if let value, value != self.value(of: id) ?? (id == VersionChecker.unnumbered ? nil : value) {
      throw Violation("the version \(id) of \(title) has the value of another")
    }
    guard id != VersionChecker.unnumbered else { return }
    try state.withLock { state in
      if let value, value != Self.marker, state.id(of: value) ?? id != id {
        throw Violation("one write of \(title) is two versions")
      }
      state.values[id] = .some(value ?? state.values[id] ?? nil)
    }
  }

  /// Records an operation, which `perform` carries out and gives its result.
  @discardableResult
  func record(
    _ kind: VersionOperation.Kind, value: Int? = nil, since begun: Double? = nil,
    _ perform: (inout VersionOperation) async throws -> Void
  ) async rethrows -> VersionOperation {
    var operation = VersionOperation(kind, begun: begun ?? driver.seconds)
    let place = state.withLock { [operation] state in
      state.operations.append((operation, value))
      return state.operations.count - 1
    }
    try await perform(&operation)
    if operation.result != .unknown { operation.ended = driver.seconds }
    state.withLock { [operation] state in
      state.operations[place].operation = operation
      if case .remove(let id) = kind, [.done, .absent].contains(operation.result) { state.removedIDs.insert(id) }
    }
    driver.note(
      "operations on versions",
      "\(title): \(operation.kind) \(value ?? 0) since \(operation.begun): \(operation.result) \(operation.ids)")
    return operation
  }

  /// Fails if no order of the operations explains their answers. A survey must be the last of them: a write in doubt whose version
  /// no client has seen is left out.
  func check() throws {
    let state = state.withLock { $0 }
    let acknowledged = Set(state.operations.flatMap { $0.value == nil ? [] : $0.operation.ids })
    let unclaimed = state.values.filter { !acknowledged.contains($0.key) }
    let operations = state.operations.map { operation, value in
      guard let value, operation.result == .unknown else { return operation }
      var operation = operation
      operation.ids = unclaimed.filter { $0.value ?? value == value }.keys.sorted()
      return operation
    }
    let firstID = firstValue.map { state.id(of: $0) ?? VersionChecker.unnumbered }
    let isLinearizable = { VersionChecker($0, firstID: firstID, promotes: self.isInBucket).isLinearizable }
    guard !isLinearizable(operations) else { return }
    let others = operations.filter { if case .list = $0.kind { false } else { true } }
    throw Violation(
      isLinearizable(others)
        ? "a listing has not shown the versions of \(title)" : "the versions of \(title) are not linearizable")
  }
}
