import KVCore
import KVHTTP

/// A line at the start of a chained body, by which the sender of a blob says where an owner gets the bytes.
package enum ChainOrder: Equatable, Sendable {
  /// Fetch them from the first of these members that has them. The last one is the sender.
  case follow([String])
  /// The rest of this body has the bytes from that offset on. Fetch what lacks before it from the sender.
  case take(from: Int)
  /// The blob has so many bytes, and none is in this body.
  case end(at: Int)

  package static let lineBytesMax = 2048

  /// Nil if the line, without its end, is no order.
  package init?(line: [UInt8]) {
    let words = line.split(separator: HTTPByte.space).map { String(decoding: $0, as: UTF8.self) }
    let arguments = Array(words.dropFirst())
    switch (words.first, arguments.count == 1 ? Int(decimalDigits: arguments[0]) : nil) {
    case ("follow"?, _) where !arguments.isEmpty && arguments.allSatisfy(MemberName.isValid): self = .follow(arguments)
    case ("take"?, let offset?): self = .take(from: offset)
    case ("end"?, let byteCount?): self = .end(at: byteCount)
    default: return nil
    }
  }

  package var line: [UInt8] {
    switch self {
    case .follow(let names): Array("follow \(names.joined(separator: " "))".utf8)
    case .take(let offset): Array("take \(offset)".utf8)
    case .end(let byteCount): Array("end \(byteCount)".utf8)
    }
  }

  /// The line as a whole chunk of the body.
  package var chunk: [UInt8] {
    let text = line + [HTTPByte.lineFeed]
    return ChunkHead.encoded(byteCount: text.count) + text + ChunkHead.chunkEnd
  }
}
