import KVHTTP

/// The name under which a value is stored: 1 to 1024 arbitrary bytes, which nodes treat as opaque.
package struct Key: Hashable, Sendable {
  /// The longest key, in bytes.
  package static let bytesMax = 1024

  /// The key's bytes, as the client gave them.
  package let bytes: [UInt8]

  /// Validates the length. The bytes are not normalized.
  package init(_ bytes: some Collection<UInt8>) throws(KeyError) { try self.init(Array(bytes)) }

  /// Validates the length, and keeps the array without copying it.
  package init(_ bytes: [UInt8]) throws(KeyError) {
    guard !bytes.isEmpty else { throw .empty }
    guard bytes.count <= Self.bytesMax else { throw .tooLong(byteCount: bytes.count) }
    self.bytes = bytes
  }

  /// Hashes eight bytes per step instead of one, as `Array` would, because each request looks up its key many times.
  package func hash(into hasher: inout Hasher) {
    var word = UInt64(bytes.count)
    for (index, byte) in bytes.enumerated() {
      if index.isMultiple(of: 8) { hasher.combine(word) }
      word = word << 8 | UInt64(byte)
    }
    hasher.combine(word)
  }
}

/// Reserved keys, which nodes use internally, for example for the parts of unfinished values.
extension Key {
  /// The prefix of all reserved keys. Clients cannot access such keys.
  package static let reservedPrefix = [0] + Array("kvnode/".utf8)
  /// The prefix of keys that choose their own slot. It is followed by the slot's number in four hexadecimal digits, and
  /// a slash.
  package static let explicitSlotPrefix = reservedPrefix + Array("at/".utf8)
  /// The prefix of a multipart upload's record. It is followed by the object's key, a zero byte and the upload's ID.
  package static let multipartPrefix = reservedPrefix + Array("upload/".utf8)

  /// Whether the key begins with `reservedPrefix`.
  package var isReserved: Bool { Self.isReserved(bytes) }

  /// Returns whether all keys with this prefix are reserved.
  package static func isReserved(_ prefix: [UInt8]) -> Bool { prefix.first == 0 && prefix.starts(with: reservedPrefix) }

  /// The slot that a key with `explicitSlotPrefix` names in order to be stored beside another key; nil for all other
  /// keys.
  package var explicitSlot: Slot? {
    guard isReserved, bytes.starts(with: Self.explicitSlotPrefix) else { return nil }
    let rest = bytes.dropFirst(Self.explicitSlotPrefix.count)
    guard rest.dropFirst(4).first == HTTPByte.slash, let number = Hexadecimal.bytes(rest.prefix(4)) else { return nil }
    return Slot(digestByte0: number[0], digestByte1: number[1])
  }
}

/// The reason why a byte string is not a valid key. Every case is a client error.
package enum KeyError: Error, Equatable, CustomStringConvertible {
  case empty
  case tooLong(byteCount: Int)

  package var description: String {
    switch self {
    case .empty: "the key is empty"
    case .tooLong(let byteCount): "the key has \(byteCount) bytes, the most is \(Key.bytesMax)"
    }
  }
}

extension Key: CustomStringConvertible {
  /// The key escaped for log lines and errors. Well-formed UTF-8 is kept, while control characters and other bytes
  /// become `\xNN`, so that a key cannot forge a log line or control a terminal.
  package var description: String { PrintableText.escape(bytes) }
}
