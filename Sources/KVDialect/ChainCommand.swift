import KVCore
import KVHTTP

/// A command line at the start of a chained body, with which the sender of a blob directs an owner to the source of the
/// bytes.
package enum ChainCommand: Equatable, Sendable {
  /// Asks an owner of the previous release to report its progress. Owners of this release always report, and ignore
  /// the command.
  case report
  /// Fetch the bytes from the first of these members that has them. A later list replaces this one.
  case follow([String])
  /// The rest of this body has the bytes from the given offset on. Fetch missing earlier bytes from the last source.
  case receive(from: Int)
  /// The blob has the given length, and this body contains none of its bytes.
  case end(at: Int)

  package static let lineBytesMax = 2048
  private static let reportField = "Kvnode-Received"

  /// Parses a line without its line ending. Returns nil if it is not a valid command.
  package init?(line: [UInt8]) {
    let words = line.split(separator: HTTPByte.space).map { String(decoding: $0, as: UTF8.self) }
    let arguments = Array(words.dropFirst())
    switch (words.first, arguments.count == 1 ? Int(decimalDigits: arguments[0]) : nil) {
    case ("report"?, _) where arguments.isEmpty: self = .report
    case ("follow"?, _) where !arguments.isEmpty && arguments.allSatisfy(MemberName.isValid): self = .follow(arguments)
    case ("take"?, let offset?): self = .receive(from: offset)
    case ("end"?, let byteCount?): self = .end(at: byteCount)
    default: return nil
    }
  }

  package var line: [UInt8] {
    switch self {
    case .report: Array("report".utf8)
    case .follow(let names): Array("follow \(names.joined(separator: " "))".utf8)
    case .receive(let offset): Array("take \(offset)".utf8)
    case .end(let byteCount): Array("end \(byteCount)".utf8)
    }
  }

  /// Returns the interim response with which an owner reports that it has fetched `byteCount` bytes.
  package static func reportHead(byteCount: Int) -> HTTPResponseHead {
    HTTPResponseHead(status: 102, fields: [reportField: "\(byteCount)"])
  }

  /// Returns the number of bytes that an interim response reports, if any.
  package static func reportedByteCount(in head: HTTPResponseHead) -> Int? {
    head.fields[reportField].flatMap { Int(decimalDigits: $0) }
  }

  /// The line as a whole chunk of the body.
  package var chunk: [UInt8] {
    let text = line + [HTTPByte.lineFeed]
    return ChunkHead.encoded(byteCount: text.count) + text + ChunkHead.chunkEnd
  }
}
