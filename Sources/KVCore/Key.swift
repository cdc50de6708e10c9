import KVHTTP

/// What a value is stored under: 1 to 1024 bytes, any bytes, opaque to every node.
package struct Key: Hashable, Sendable {
  /// The longest key, in bytes.
  package static let bytesMax = 1024

  /// The key's bytes, as the client gave them.
  package let bytes: [UInt8]

  /// Takes the bytes as they are.
  package init(_ bytes: some Collection<UInt8>) throws(KeyError) { try self.init(Array(bytes)) }

  /// The same without a copy.
  package init(_ bytes: [UInt8]) throws(KeyError) {
    guard !bytes.isEmpty else { throw .empty }
    guard bytes.count <= Self.bytesMax else { throw .tooLong(byteCount: bytes.count) }
    self.bytes = bytes
  }

  /// Hashes eight bytes at a step: an array takes one, and each request looks its key up many times.
  package func hash(into hasher: inout Hasher) {
    var word = UInt64(bytes.count)
    for (index, byte) in bytes.enumerated() {
      if index.isMultiple(of: 8) { hasher.combine(word) }
      word = word << 8 | UInt64(byte)
    }
    hasher.combine(word)
  }
}

/// Keys of the nodes' own, such as the parts of values that are still to be made.
extension Key {
  /// What they begin with. No client can ask for them.
  package static let reservedPrefix = [0] + Array("kvnode/".utf8)
  /// Behind that, four hexadecimal digits and a slash: the number of the slot at which the key lies.
  package static let placedPrefix = reservedPrefix + Array("at/".utf8)
  /// The record of a multipart upload has this, the object's key, a zero byte and the upload's id.
  package static let multipartPrefix = reservedPrefix + Array("upload/".utf8)

  /// Whether the key is one of them.
  package var isReserved: Bool { Self.isReserved(bytes) }

  /// Whether all keys that begin so are.
  package static func isReserved(_ prefix: [UInt8]) -> Bool { prefix.first == 0 && prefix.starts(with: reservedPrefix) }

  /// The slot that the key names itself, so that it lies beside another key; nil for all but a few.
  package var namedSlot: Slot? {
    guard isReserved, bytes.starts(with: Self.placedPrefix) else { return nil }
    let rest = bytes.dropFirst(Self.placedPrefix.count)
    guard rest.dropFirst(4).first == HTTPByte.slash, let number = Hexadecimal.bytes(rest.prefix(4)) else { return nil }
    return Slot(digestByte0: number[0], digestByte1: number[1])
  }
}

/// Why some bytes are no key. Every case is the client's mistake.
package enum KeyError: Error, Equatable, CustomStringConvertible {
  case empty
  case tooLong(byteCount: Int)

  /// What is wrong with the bytes.
  package var description: String {
    switch self {
    case .empty: "the key is empty"
    case .tooLong(let byteCount): "the key has \(byteCount) bytes, the most is \(Key.bytesMax)"
    }
  }
}

extension Key: CustomStringConvertible {
  /// The key as it may stand in a log line or an error: well-formed UTF-8 stays, control characters and
  /// other bytes become `\xNN`, so that no key can forge a second line or drive a terminal.
  package var description: String { PrintableText.escape(bytes) }
}
