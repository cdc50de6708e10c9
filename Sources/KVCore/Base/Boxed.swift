/// Stores a value on the heap. Use it for a rarely present property, which then adds only one word to the instances
/// that lack it and keeps them cheap to copy.
package indirect enum Boxed<Value: Hashable & Sendable>: Hashable, Sendable {
  case some(Value)

  package init(_ value: Value) { self = .some(value) }

  package var value: Value {
    switch self {
    case .some(let value): value
    }
  }
}
