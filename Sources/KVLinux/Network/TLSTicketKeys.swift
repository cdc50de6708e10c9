import CCrypto
import KVCore
import Synchronization

/// The keys that encrypt session tickets, by which clients resume sessions. A stolen key reveals the sessions of its tickets,
/// so each makes tickets for a day, and is accepted for another (RFC 9325).
final class TLSTicketKeys: Sendable {
  static let secondsMax = 86_400

  private struct Key {
    let name = [UInt8].random(count: 16)
    let cipher = [UInt8].random(count: 32)
    let code = [UInt8].random(count: 32)
    let madeAtSeconds: Int

    /// A clock that was set back makes no key live longer.
    func isYounger(than seconds: Int, at now: Int) -> Bool { (0..<seconds).contains(now - madeAtSeconds) }
  }

  /// The newest first; two at most.
  private let keys = Mutex<[Key]>([])

  /// Says by which key a ticket is made or read (SSL_CTX_set_tlsext_ticket_key_evp_cb(3)), and returns what OpenSSL wants to hear:
  /// 1 for the present key, 2 for one whose ticket is to be replaced, 0 for none, and less if something fails.
  func prepare(
    _ name: UnsafeMutablePointer<UInt8>, _ vector: UnsafeMutablePointer<UInt8>, _ cipher: OpaquePointer,
    _ code: OpaquePointer, encrypts: Bool, at now: Int
  ) -> CInt {
    let keys =
      encrypts ? current(now) : keys.withLock { $0.filter { $0.isYounger(than: 2 * Self.secondsMax, at: now) } }
    guard encrypts else {
      guard let key = keys.first(where: { key in key.name.indices.allSatisfy { key.name[$0] == name[$0] } }) else {
        return 0
      }
      guard ccrypto_use_ticket_key(cipher, code, key.cipher, key.code, vector, 0) == 1 else { return -1 }
      return key.isYounger(than: Self.secondsMax, at: now) ? 1 : 2
    }
    guard let key = keys.first else { return -1 }
    for (index, byte) in key.name.enumerated() { name[index] = byte }
    for (index, byte) in [UInt8].random(count: 16).enumerated() { vector[index] = byte }
    return ccrypto_use_ticket_key(cipher, code, key.cipher, key.code, vector, 1) == 1 ? 1 : -1
  }

  /// The keys after a change, if it is time for one.
  private func current(_ now: Int) -> [Key] {
    keys.withLock { keys in
      if keys.first?.isYounger(than: Self.secondsMax, at: now) != true {
        keys = [Key(madeAtSeconds: now)] + keys.prefix(1)
      }
      return keys
    }
  }
}
