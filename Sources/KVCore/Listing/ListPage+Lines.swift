import KVHTTP

/// The line format of a page, for shell scripts and between nodes. Each entry is one line of tab-separated fields, and
/// a final line shows that the page is complete.
extension ListPage {
  private static let undecided = "undecided"
  private static let malformed = HTTPSyntaxError.bad("the page of a listing is not as nodes write it")

  var lines: [UInt8] {
    var text = member.map { Array("member\t\($0.number)\n".utf8) } ?? []
    text.reserveCapacity(160 * entries.count)
    for entry in entries {
      switch entry {
      case .group(let prefix): text += Array("prefix\t".utf8) + PercentCoding.encode(prefix)
      case .value(let value): Self.append(value, to: &text)
      }
      text.append(HTTPByte.lineFeed)
    }
    for node in missingNodes { text += "missing\t\(node)\n".utf8 }
    text += (next.map { "next\t\(ListToken.encode($0))\n" } ?? "end\n").utf8
    return text
  }

  private static func append(_ value: ListedValue, to text: inout [UInt8]) {
    text += "value\t".utf8
    text += PercentCoding.encode(value.key)
    text.append(addingCapacity: 96) { text in
      text.append(HTTPByte.tab)
      text.append(text: String(value.byteCount))
      text.append(HTTPByte.tab)
      value.modifiedAt.writeDayAndTime(to: &text)
      text.append(text: "Z")
      if value.millisecond > 0 { text.append(text: String(value.millisecond)) }
      text.append(HTTPByte.tab)
      if let checksum = value.checksum { checksum.writeEntityTag(to: &text) } else { text.append(text: "-") }
    }
    append(word: value.contentType ?? ValueFields.standardContentType, to: &text)
    let record = value.versionRecord
    if value.tag != nil || value.isUndecided || record != nil { append(word: value.tag ?? "", to: &text) }
    if value.isUndecided || record != nil { append(word: value.isUndecided ? undecided : "", to: &text) }
    if let record { append(word: record.digits, to: &text) }
  }

  private static func append(word: String, to text: inout [UInt8]) {
    text.append(HTTPByte.tab)
    if PercentCoding.needsNoEncoding(word.utf8.span) {
      text += word.utf8
    } else {
      text += PercentCoding.encode(Array(word.utf8))
    }
  }

  /// Parses a page in the line format. Throws if the text is malformed or incomplete.
  package init(parsing text: [UInt8]) throws(HTTPSyntaxError) {
    var entries: [ListEntry] = []
    var missing: [String] = []
    var member: Member?
    var next: [UInt8]?
    var isComplete = false
    var line = Line(text: text)
    while try line.advance() {
      guard !isComplete else { throw Self.malformed }
      switch (line[0].text, line.words.count) {
      case ("value", 6...9): entries.append(.value(try line.value()))
      case ("prefix", 2): entries.append(.group(try line.decoded(1)))
      case ("member", 2):
        guard let number = UInt16(line[1].text) else { throw Self.malformed }
        member = Member(number)
      case ("missing", 2): missing.append(PrintableText.escape(Array(line[1])))
      case ("next", 2):
        guard let key = ListToken.decode(Array(line[1])) else { throw Self.malformed }
        next = key
        isComplete = true
      case ("end", 1): isComplete = true
      default: throw Self.malformed
      }
    }
    guard isComplete, text.last == HTTPByte.lineFeed else { throw Self.malformed }
    self.init(entries: entries, next: next)
    (self.missingNodes, self.member) = (missing, member)
  }

  /// A cursor over the lines of a text.
  private struct Line {
    private static let wordsMax = 9
    private static let timeBytes = HTTPDate.dayAndTimeBytes + 1

    let text: [UInt8]
    var words: [Range<Int>] = []

    subscript(word: Int) -> ArraySlice<UInt8> { text[words[word]] }

    /// Advances to the next non-empty line. Returns false at the end of the text.
    mutating func advance() throws(HTTPSyntaxError) -> Bool {
      var start = words.last.map { $0.upperBound + 1 } ?? 0
      words.removeAll(keepingCapacity: true)
      let text = text
      for index in start..<text.count where text[index] == HTTPByte.tab || text[index] == HTTPByte.lineFeed {
        let isEnd = text[index] == HTTPByte.lineFeed
        if !(isEnd && words.isEmpty && start == index) { words.append(start..<index) }
        guard words.count <= Self.wordsMax else { throw malformed }
        if isEnd, !words.isEmpty { return true }
        start = index + 1
      }
      return false
    }

    func decoded(_ word: Int) throws(HTTPSyntaxError) -> [UInt8] {
      try PercentCoding.decode(text.span.extracting(words[word]))
    }

    /// Returns the decoded field, or nil if the field is absent or equals `nothing`.
    private func string(_ word: Int, unless nothing: String) throws(HTTPSyntaxError) -> String? {
      guard word < words.count else { return nil }
      let bytes = text.span.extracting(words[word])
      if bytes.compared(to: nothing.utf8.span) == 0 { return nil }
      if bytes.firstIndex(of: HTTPByte.percent) == nil { return self[word].text }
      let string = String(decoding: try decoded(word), as: UTF8.self)
      return string == nothing ? nil : string
    }

    func value() throws(HTTPSyntaxError) -> ListedValue {
      let key = try decoded(1)
      let checksum = ValueChecksum(entityTag: text.span.extracting(words[4]))
      let (second, rest) = (words[3].prefix(Self.timeBytes), self[3].dropFirst(Self.timeBytes))
      guard let byteCount = Int(decimalDigits: self[2]), let modifiedAt = HTTPDate(text.span.extracting(second)),
        let millisecond = rest.isEmpty ? 0 : Int(decimalDigits: rest), millisecond < 1000,
        (1...Key.bytesMax).contains(key.count), checksum != nil || self[4].equals("-"),
        words.count <= 7 || self[7].equals(undecided) || words.count == 9 && self[7].isEmpty
      else { throw malformed }
      var value = ListedValue(
        key: key, byteCount: byteCount, checksum: checksum, modifiedAt: modifiedAt,
        contentType: try string(5, unless: ValueFields.standardContentType), tag: try string(6, unless: ""))
      (value.isUndecided, value.millisecond) = (words.count > 7 && !self[7].isEmpty, UInt16(millisecond))
      guard words.count == 9 else { return value }
      value.versionRecord = VersionRecord(digits: self[8])
      guard value.versionRecord != nil else { throw malformed }
      return value
    }
  }
}
