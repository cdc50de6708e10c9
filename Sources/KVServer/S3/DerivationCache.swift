import Synchronization

/// A cache of signing keys. Each takes four HMACs to derive from a secret, and is valid for a day.
final class SigningKeys: Sendable {
  private struct Source: Hashable {
    let secret: String
    let scope: String
  }

  /// The maximum number of entries. The cache must be bounded, because unauthenticated clients choose the scope.
  static let countMax = 2048
  private static let scopeBytesMax = 128

  private let keys = Mutex<[Source: [UInt8]]>([:])

  func key(secret: String, scope: String, derive: () -> [UInt8]) -> [UInt8] {
    guard scope.utf8.count <= Self.scopeBytesMax else { return derive() }
    let source = Source(secret: secret, scope: scope)
    if let key = keys.withLock({ $0[source] }) { return key }
    let key = derive()
    keys.withLock { keys in
      if keys.count >= Self.countMax { keys = [:] }
      keys[source] = key
    }
    return key
  }
}
