import SimulationSupport
import Synchronization

/// What clients ask of the cluster, and the history of what they were told.
final class Workload: Sendable {
  /// The clients use the first keys all the time, and each request mends what an owner has missed. The others lie still.
  static let keyCount = 7
  static let coldKeys = 4..<keyCount
  static let clientCount = 3

  private let driver: Driver
  private let client: SimulatedClient
  private let history = Mutex<[ClientOperation]>([])

  init(_ driver: Driver, _ client: SimulatedClient) { (self.driver, self.client) = (driver, client) }

  /// The first key whose answers no order of operations explains.
  var wrongKey: Int? {
    history.withLock { history in
      (0..<Self.keyCount).first { key in !Checker(history.filter { $0.key == key }).isLinearizable }
    }
  }

  /// The history, for people.
  var lines: [String] {
    history.withLock { $0.map { "key \($0.key) \($0.kind) \($0.value): \($0.begun) to \($0.ended) \($0.result)" } }
  }

  /// Acts as one client until that second.
  func run(at hosts: [SimulatedHost], until endSeconds: Double) async {
    while driver.seconds < endSeconds {
      await pause(driver.draw { $0.ticks(0.01...2) })
      let host = driver.draw { $0.pick(hosts).index }
      let key = driver.draw { $0.below(Self.coldKeys.lowerBound) }
      await operate(kind(of: key), key, at: host)
    }
  }

  /// Carries out an operation, and adds it to the history. What it writes is large if that is asked for, or else by chance.
  @discardableResult
  func operate(
    _ kind: ClientOperation.Kind, _ key: Int, at host: Int, isLarge: Bool = false
  ) async -> ClientOperation.Result {
    let begun = driver.seconds
    let (place, operation) = history.withLock { history in
      let unused = ((history.last?.value ?? 0) + 1)...
      let value = unused.first { !isLarge || SimulatedClient.isLarge($0) } ?? 0
      let operation = ClientOperation(key: key, kind: kind, value: value, begun: begun)
      history.append(operation)
      return (history.count - 1, operation)
    }
    let result = await client.result(of: operation, at: host)
    let ended = driver.seconds
    history.withLock { history in
      if result != .unknown { history[place].ended = ended }
      history[place].result = result
    }
    return result
  }

  private func kind(of key: Int) -> ClientOperation.Kind {
    let values = history.withLock { $0.filter { $0.key == key && $0.result == .done }.suffix(3).map(\.value) }
    return driver.draw { random in
      switch random.below(9) {
      case 0...3: .get
      case 4...5: .put
      case 6: .delete
      case 7: .create
      default: .exchange(expected: values.isEmpty ? nil : random.pick(values))
      }
    }
  }
}
