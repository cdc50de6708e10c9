import Synchronization

/// A box that transfers one non-copyable value into a task or to another thread. It is needed because closures cannot
/// consume what they capture.
package final class Handoff<Value: ~Copyable & Sendable>: Sendable {
  private let slot: Mutex<Value?>

  package init(_ value: consuming sending Value) { slot = Mutex(value) }

  /// Removes and returns the value. A second call traps.
  package func take() -> Value {
    guard let value = slot.withLock({ $0.take() }) else { preconditionFailure("a hand-off was taken twice") }
    return value
  }
}
