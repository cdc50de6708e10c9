/// Reads small text files with any of the line endings and byte order marks that editors produce.
package enum TextFile {
  private static let byteOrderMark: [UInt8] = [0xef, 0xbb, 0xbf]
  private static let (lineFeed, carriageReturn) = (UInt8(ascii: "\n"), UInt8(ascii: "\r"))

  /// The lines, without a byte order mark and without their LF or CR LF. A single CR ends a line only in a file that
  /// has no LF: otherwise it could turn the rest of a comment into a line.
  package static func lines(of contents: [UInt8]) -> [ArraySlice<UInt8>] {
    let text = contents.dropFirst(contents.starts(with: byteOrderMark) ? byteOrderMark.count : 0)
    return text.split(separator: text.contains(lineFeed) ? lineFeed : carriageReturn, omittingEmptySubsequences: false)
      .map { $0.last == carriageReturn ? $0.dropLast() : $0 }
  }

  /// The line without the spaces and tabs around it.
  package static func trimmed(_ line: ArraySlice<UInt8>) -> ArraySlice<UInt8> {
    guard let last = line.lastIndex(where: { !isBlank($0) }) else { return [] }
    return line[...last].drop(while: isBlank)
  }

  /// The message for a file in UTF-16, which Notepad and PowerShell write; nil for other files.
  package static func encodingProblem(of contents: [UInt8]) -> String? {
    let hasMark = contents.starts(with: [0xff, 0xfe]) || contents.starts(with: [0xfe, 0xff])
    // Without a mark, every other byte of ASCII text is zero.
    let zeros = contents.prefix(4).map { $0 == 0 }
    guard hasMark || zeros == [false, true, false, true] || zeros == [true, false, true, false] else { return nil }
    return "the file is in UTF-16; save it as UTF-8"
  }

  private static func isBlank(_ byte: UInt8) -> Bool { byte == UInt8(ascii: " ") || byte == UInt8(ascii: "\t") }
}
