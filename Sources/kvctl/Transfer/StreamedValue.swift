import KVCore
import KVHTTP
import KVLinux

/// A value that is written to standard output, a device or a FIFO as it arrives. Written bytes cannot be taken back, so
/// a retry must continue after them.
final class StreamedValue {
  /// The number of bytes written so far.
  private(set) var byteCount = 0
  /// The checksum of the bytes written so far.
  let checksum = Checksum()
  /// The entity tag of the value being written, or nil if it is not known yet or the value has none.
  var entityTag: EntityTag?
  /// Whether only text may be written, because the output is a terminal.
  let allowsOnlyText: Bool
  private let label: String
  private let file: File

  /// Opens the output. The name `-` means standard output.
  init(to name: String, allowsOnlyText: Bool = false) throws(CommandError) {
    self.allowsOnlyText = allowsOnlyText
    let label = name == "-" ? "standard output" : name
    self.label = label
    file = try CommandError.wrappingFileError(label) { () throws(SystemError) in
      name == "-" ? try File.standardOutput() : try File(outputPath: name)
    }
  }

  /// Returns whether the first bytes of a value are text, that is, free of control characters that could garble a
  /// terminal.
  static func isText(_ bytes: RawSpan) -> Bool {
    let allowed = Set("\t\n\r\u{8}\u{C}".utf8)
    return [UInt8](copying: bytes).allSatisfy { ($0 >= 0x20 && $0 != 0x7F) || allowed.contains($0) }
  }

  /// Writes the next bytes.
  func write(_ bytes: RawSpan) throws(CommandError) {
    try CommandError.wrappingFileError(label) { () throws(SystemError) in try file.writeNext(bytes) }
    checksum.update(bytes)
    byteCount += bytes.byteCount
  }
}

extension Download {
  /// Downloads the bytes that have not been written to `stream` yet. A checksum mismatch is detected only at the end.
  func run(into stream: StreamedValue) async throws(CommandError) -> Verdict {
    let answer = try await connection.sendRequest(try head(for: stream))
    let value = ValueDescription(answer)
    let start = stream.byteCount
    switch answer.status {
    case 200 where start == 0: stream.entityTag = value.entityTag
    case 206 where start > 0 && value.entityTag == stream.entityTag:
      guard answer.fields["Content-Range"].flatMap(ContentRange.parse)?.range.lowerBound == start else {
        throw CommandError(.failure, "GET \(key): \(connection.endpoint) sent another part than was asked for")
      }
      progress.begin("GET \(key)", doneBytes: start)
    case 412 where start > 0, 206 where start > 0:
      throw CommandError(.failure, "GET \(key): the value has changed since its first \(start) bytes were written")
    default: throw try await connection.failure(answer, method: "GET")
    }
    progress.totalBytes = value.byteCount
    try await connection.receiveBody(answer) { bytes throws(CommandError) in
      guard !stream.allowsOnlyText || stream.byteCount > 0 || StreamedValue.isText(bytes) else {
        throw CommandError(
          .failure,
          "GET \(key): it is not text, and would garble the terminal: use get -o FILE, a pipe, or get -o - to see it all the same"
        )
      }
      try stream.write(bytes)
      progress.addTransferredBytes(bytes.byteCount)
    }
    return try verdict(stream.entityTag, stream.checksum)
  }

  private func head(for stream: StreamedValue) throws(CommandError) -> HTTPRequestHead {
    var head = HTTPRequestHead.readRequest(.get, key, version)
    guard stream.byteCount > 0 else { return head }
    guard let entityTag = stream.entityTag else {
      throw CommandError(
        .failure,
        "GET \(key): broke off after \(stream.byteCount) bytes; the node has no checksum of the value to go on by")
    }
    head.fields.append("Range", "bytes=\(stream.byteCount)-")
    head.fields.append("If-Match", entityTag.field)
    return head
  }
}
