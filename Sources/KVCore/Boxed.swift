/// A value on the heap, for what few instances of a type have: the others are passed from hand to hand with one word in its place.
package indirect enum Boxed<Value: Hashable & Sendable>: Hashable, Sendable {
  case some(Value)

  package init(_ value: Value) { self = .some(value) }

  package var value: Value {
    switch self {
    case .some(let value): value
    }
  }
}
