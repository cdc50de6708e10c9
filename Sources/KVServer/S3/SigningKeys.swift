import Synchronization

/// A cache of the keys that requests are signed with. Each is derived from a secret by four HMACs, and is good for a day.
final class SigningKeys: Sendable {
  private struct Source: Hashable {
    let secret: String
    let scope: String
  }

  /// Clients choose the scope, before they have proved anything.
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
