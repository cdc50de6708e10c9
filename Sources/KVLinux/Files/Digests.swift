import CMD
import CXXHash
import KVCore

/// An incremental XXH3-128 checksum (libxxhash), used to detect damage to stored values.
package struct Checksum: ~Copyable {
  private let state: OpaquePointer

  package init() {
    guard let state = XXH3_createState() else { preconditionFailure("out of memory") }
    self.state = state
    XXH3_128bits_reset(state)
  }

  deinit { XXH3_freeState(state) }

  /// Adds bytes to the checksum.
  package func update(_ bytes: RawSpan) {
    bytes.withUnsafeBytes { buffer in
      cxxhash_update(state, buffer.baseAddress, buffer.count)
    }
  }

  /// The checksum of all bytes so far.
  package var value: ValueChecksum {
    let digest = XXH3_128bits_digest(state)
    return ValueChecksum(high: digest.high64, low: digest.low64)
  }
}

/// MD5 (RFC 1321; libmd), used for placement only. It distributes keys over the slots and provides no security.
package enum MD5 {
  /// Returns the 16-byte digest.
  package static func digest(_ bytes: [UInt8]) -> [UInt8] {
    let words = digestWords(of: bytes, followedBy: nil)
    return (0..<16).map { UInt8(truncatingIfNeeded: ($0 < 8 ? words.0 : words.1) >> (8 * UInt64($0 % 8))) }
  }

  /// Returns the digest of `bytes`, followed by the optional byte `last`, as two little-endian 64-bit words.
  fileprivate static func digestWords(of bytes: [UInt8], followedBy last: UInt8?) -> (UInt64, UInt64) {
    var context = MD5_CTX()
    MD5Init(&context)
    MD5Update(&context, bytes, bytes.count)
    if var last { MD5Update(&context, &last, 1) }
    var words: (UInt64, UInt64) = (0, 0)
    withUnsafeMutableBytes(of: &words) { digest in
      MD5Final(digest.bindMemory(to: UInt8.self).baseAddress, &context)
    }
    return (UInt64(littleEndian: words.0), UInt64(littleEndian: words.1))
  }
}

extension RequestToken {
  /// Derives the token from an idempotency key.
  ///
  /// Half of a checksum is enough to distinguish the few requests for one key. A client that deliberately constructs a
  /// collision either notices when it sends a different value, or gets what it sent.
  package init(_ key: IdempotencyKey) {
    let checksum = Checksum()
    Array(key.text.utf8).withBytes { checksum.update($0) }
    self.init(number: checksum.value.low)
  }
}

extension Key {
  /// The key's slot: the first two bytes of MD5(key + LF). An internal key may name its slot explicitly, and an old
  /// version has the slot of the key that it belongs to.
  package var slot: Slot {
    if let explicitSlot { return explicitSlot }
    let placed = isOldVersion ? Key.unescaped(oldVersionsName: bytes) : bytes
    let start = MD5.digestWords(of: placed, followedBy: UInt8(ascii: "\n")).0
    return Slot(digestByte0: UInt8(truncatingIfNeeded: start), digestByte1: UInt8(truncatingIfNeeded: start >> 8))
  }
}
