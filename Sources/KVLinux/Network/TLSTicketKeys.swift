import CCrypto
import KVCore
import Synchronization

/// The rotating keys that encrypt TLS session tickets. A stolen key exposes the sessions of its tickets, so each key
/// issues tickets for one day and is accepted for one more (RFC 9325).
final class TLSTicketKeys: Sendable {
  static let rotationSeconds = 86_400

  /// One ticket key: its identifying name, an encryption key and an HMAC key.
  private struct Key {
    let name = [UInt8].random(count: 16)
    let cipher = [UInt8].random(count: 32)
    let code = [UInt8].random(count: 32)
    let madeAtSeconds: Int

    /// Returns whether the key's age is below `seconds`. A negative age counts as expired, so that setting the clock
    /// back cannot extend a key's life.
    func isYounger(than seconds: Int, at now: Int) -> Bool { (0..<seconds).contains(now - madeAtSeconds) }
  }

  /// At most two keys, the newest first.
  private let keys = Mutex<[Key]>([])

  /// Sets up the key for encrypting or decrypting a ticket (SSL_CTX_set_tlsext_ticket_key_evp_cb(3)). Returns OpenSSL's
  /// result code: 1 for the current key, 2 for an older key whose ticket must be renewed, 0 for an unknown key, and -1
  /// on failure.
  func prepare(
    _ name: UnsafeMutablePointer<UInt8>, _ vector: UnsafeMutablePointer<UInt8>, _ cipher: OpaquePointer,
    _ code: OpaquePointer, encrypts: Bool, at now: Int
  ) -> CInt {
    let keys =
      encrypts ? current(now) : keys.withLock { $0.filter { $0.isYounger(than: 2 * Self.rotationSeconds, at: now) } }
    guard encrypts else {
      guard let key = keys.first(where: { key in key.name.indices.allSatisfy { key.name[$0] == name[$0] } }) else {
        return 0
      }
      guard ccrypto_use_ticket_key(cipher, code, key.cipher, key.code, vector, 0) == 1 else { return -1 }
      return key.isYounger(than: Self.rotationSeconds, at: now) ? 1 : 2
    }
    guard let key = keys.first else { return -1 }
    for (index, byte) in key.name.enumerated() { name[index] = byte }
    for (index, byte) in [UInt8].random(count: 16).enumerated() { vector[index] = byte }
    return ccrypto_use_ticket_key(cipher, code, key.cipher, key.code, vector, 1) == 1 ? 1 : -1
  }

  /// Rotates the keys if that is due, and returns them.
  private func current(_ now: Int) -> [Key] {
    keys.withLock { keys in
      if keys.first?.isYounger(than: Self.rotationSeconds, at: now) != true {
        keys = [Key(madeAtSeconds: now)] + keys.prefix(1)
      }
      return keys
    }
  }
}
