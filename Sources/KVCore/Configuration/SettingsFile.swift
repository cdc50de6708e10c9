/// One file in the syntax of systemd.syntax(7), read into section headers and assignments.
///
/// `TextFile` says what a line is. Lines whose first character is `#` or `;` are comments, also between continued
/// lines. A line that ends in a backslash goes on in the next one, and the backslash becomes a space. Control
/// characters are refused, and outside of comments so is text that is not UTF-8. systemd skips a line that it does not
/// understand; here it is an error.
struct SettingsFile {
  /// `Key=value` with the white space around both removed.
  struct Assignment: Sendable, Equatable {
    let file: String
    /// The number of the line that contains the key, counted from 1.
    let line: Int
    let key: String
    /// Empty if nothing follows the equals sign.
    let value: String
  }

  /// A section header, an assignment, or a line that could not be parsed.
  enum Item: Sendable, Equatable {
    case section(String, line: Int)
    case assignment(Assignment)
    case malformed(ConfigurationProblem)
  }

  /// The maximum size of a file, and therefore of a line. This is systemd's limit for a line.
  static let bytesMax = 1 << 20

  /// The file's name as the caller gave it.
  let name: String
  /// The items in file order.
  private(set) var items: [Item] = []

  init(name: String, contents: [UInt8]) {
    self.name = name
    guard contents.count <= Self.bytesMax else {
      appendMalformed(line: nil, "the file is too large: expected at most \(Self.bytesMax >> 20) MiB")
      return
    }
    if let problem = TextFile.encodingProblem(of: contents) {
      appendMalformed(line: nil, problem)
      return
    }
    readLines(TextFile.lines(of: contents))
  }

  private mutating func readLines(_ lines: [ArraySlice<UInt8>]) {
    var continued: (bytes: [UInt8], firstLine: Int)?
    for (index, bytes) in lines.enumerated() {
      let line = index + 1
      guard isReadable(bytes, line: line), !Self.isComment(bytes) else { continue }
      var (joined, firstLine) = continued ?? ([], line)
      // Drops the second reference first, so that appending does not copy the array.
      continued = nil
      joined += bytes
      if Self.endsInContinuation(joined) {
        joined[joined.count - 1] = UInt8(ascii: " ")
        continued = (joined, firstLine)
      } else {
        readLogicalLine(joined[...], line: firstLine)
      }
    }
    if let continued { readLogicalLine(continued.bytes[...], line: continued.firstLine) }
  }

  /// Returns whether the line is valid text, and records a problem if it is not.
  private mutating func isReadable(_ bytes: ArraySlice<UInt8>, line: Int) -> Bool {
    guard let text = Self.isComment(bytes) ? Self.text(bytes) : String(validating: bytes, as: UTF8.self) else {
      appendMalformed(line: line, "bytes that are not text: expected UTF-8")
      return false
    }
    guard let control = text.unicodeScalars.first(where: Self.isControl) else { return true }
    let number = String(control.value, radix: 16, uppercase: true)
    appendMalformed(line: line, "a control character (hexadecimal \(number)): expected text")
    return false
  }

  private static func isControl(_ scalar: Unicode.Scalar) -> Bool {
    scalar != "\t" && scalar.properties.generalCategory == .control
  }

  static func isComment(_ bytes: ArraySlice<UInt8>) -> Bool {
    let first = TextFile.trimmed(bytes).first
    return first == UInt8(ascii: "#") || first == UInt8(ascii: ";")
  }

  /// Returns whether the line ends in an unescaped backslash.
  static func endsInContinuation(_ bytes: [UInt8]) -> Bool {
    let backslashes = bytes.reversed().prefix { $0 == UInt8(ascii: "\\") }
    return !backslashes.count.isMultiple(of: 2)
  }

  /// Reads a line with its continuations.
  private mutating func readLogicalLine(_ bytes: ArraySlice<UInt8>, line: Int) {
    let bytes = TextFile.trimmed(bytes)
    guard let first = bytes.first else { return }
    let text = ConfigurationProblem.shortened(Self.text(bytes))
    if first == UInt8(ascii: "[") {
      guard bytes.last == UInt8(ascii: "]"), bytes.count > 2 else {
        return appendMalformed(line: line, "\(text): expected a section such as [Node]")
      }
      items.append(.section(Self.text(bytes.dropFirst().dropLast()), line: line))
      return
    }
    guard let equals = bytes.firstIndex(of: UInt8(ascii: "=")), equals > bytes.startIndex else {
      return appendMalformed(line: line, "\(text): expected Key=value, [Section] or a comment")
    }
    let key = Self.text(TextFile.trimmed(bytes[..<equals]))
    let value = Self.text(TextFile.trimmed(bytes[equals...].dropFirst()))
    items.append(.assignment(Assignment(file: name, line: line, key: key, value: value)))
  }

  private mutating func appendMalformed(line: Int?, _ message: String) {
    items.append(.malformed(ConfigurationProblem(file: name, line: line, message: message)))
  }

  private static func text(_ bytes: ArraySlice<UInt8>) -> String {
    String(decoding: bytes, as: UTF8.self)
  }
}
