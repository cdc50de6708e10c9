import Synchronization

/// A cache of values that are expensive to derive from an access key's secret and a text that the client sends.
///
/// The cache is bounded in count and size, because unauthenticated clients choose the text. An entry of a revoked
/// access key stays in memory until the cache is full, but is never used, since it is found only with that key's secret.
final class DerivationCache<Value: Sendable>: Sendable {
  private struct Source: Hashable {
    let secret: String
    let text: String
  }

  private let countMax: Int
  private let textBytesMax: Int
  private let values = Mutex<[Source: Value]>([:])

  init(countMax: Int, textBytesMax: Int) { (self.countMax, self.textBytesMax) = (countMax, textBytesMax) }

  /// Returns the cached value, or calls `derive` and caches its result. Errors are not cached, so a text that `derive`
  /// rejects cannot displace valid entries.
  func value<Failure>(secret: String, text: String, derive: () throws(Failure) -> Value) throws(Failure) -> Value {
    guard text.utf8.count <= textBytesMax else { return try derive() }
    let source = Source(secret: secret, text: text)
    if let value = values.withLock({ $0[source] }) { return value }
    let value = try derive()
    values.withLock { values in
      if values.count >= countMax { values = [:] }
      values[source] = value
    }
    return value
  }
}
