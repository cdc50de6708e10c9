import SimulationSupport
import Synchronization

/// What clients have asked and were told.
final class History: Sendable {
  /// The checker takes 128 operations on a key, and the checks at the end need some.
  private static let operationsMax = 60

  private struct State {
    var operations: [ClientOperation] = []
    var listed: [ClientOperation] = []
    var valuesByTag: [String: Int] = [:]
    var lastValue = 0
  }

  private let driver: Driver
  private let state = Mutex(State())

  init(_ driver: Driver) { self.driver = driver }

  /// A value that was never stored, large if that is asked for or else by chance.
  func newValue(isLarge: Bool = false) -> Int {
    state.withLock { state in
      state.lastValue += isLarge && Values.isLarge(state.lastValue) ? 2 : 1
      state.valuesByTag[Values.tag(of: state.lastValue)] = state.lastValue
      return state.lastValue
    }
  }

  func value(tagged tag: String) -> Int? { state.withLock { $0.valuesByTag[tag] } }

  func hasRoom(for key: Int) -> Bool {
    state.withLock { ($0.operations + $0.listed).count { $0.key == key && $0.result != .nothing } } < Self.operationsMax
  }

  /// The last values that were stored under a key.
  func recentValues(of key: Int) -> [Int] {
    state.withLock {
      $0.operations.filter { $0.key == key && $0.result == .done && $0.value > 0 }.suffix(3).map(\.value)
    }
  }

  /// Records an operation, which `perform` carries out and gives its result.
  @discardableResult
  func record(
    _ kind: ClientOperation.Kind, _ key: Int, value: Int = 0, _ perform: (inout ClientOperation) async throws -> Void
  ) async rethrows -> ClientOperation.Result {
    var operation = ClientOperation(key: key, kind: kind, value: value, begun: driver.seconds)
    let place = state.withLock { [operation] state in
      state.operations.append(operation)
      return state.operations.count - 1
    }
    try await perform(&operation)
    if operation.result != .unknown { operation.ended = driver.seconds }
    state.withLock { [operation] in $0.operations[place] = operation }
    let label = operation.label.map { " with \($0) tags" } ?? ""
    driver.note("operations", "key \(key): \(kind) \(value)\(label) since \(operation.begun): \(operation.result)")
    return operation.result
  }

  /// Records what a listing has just shown of a key.
  func recordListed(_ value: Int?, of key: Int, since begun: Double) {
    let read = ClientOperation(
      key: key, kind: .get, value: 0, begun: begun, ended: driver.seconds, result: .found(value))
    driver.tell("key \(key): listed since \(begun): \(read.result)")
    state.withLock { $0.listed.append(read) }
  }

  /// Fails if no order of the operations on a key explains their answers.
  func check() throws {
    for key in Keys.all {
      let (operations, listed) = state.withLock {
        ($0.operations.filter { $0.key == key }, $0.listed.filter { $0.key == key })
      }
      guard Checker(operations).isLinearizable else { throw Violation("the history of key \(key) is not linearizable") }
      // A listing may show a write that is in progress. Otherwise it is a read like any other.
      let reads = listed.filter { read in !operations.contains { $0.mayBeShown(by: read) } }
      guard reads.isEmpty || Checker((operations + reads).sorted { $0.begun < $1.begun }).isLinearizable else {
        throw Violation("a listing has shown a stale state of key \(key)")
      }
    }
  }
}

extension ClientOperation {
  fileprivate func mayBeShown(by listing: ClientOperation) -> Bool {
    guard begun <= listing.ended, ended >= listing.begun else { return false }
    switch kind {
    case .get, .relabel, .loss: return false
    case .delete, .remove: return listing.result == .found(nil)
    case .put, .create, .exchange: return listing.result == .found(value)
    }
  }
}
