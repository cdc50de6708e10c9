import KVHTTP

/// Minifies the page's scripts and style sheets.
package enum SourceText {
  /// Returns the text without indentation, blank lines, and comments that begin a line.
  ///
  /// The source is not parsed. In the page's files, a string therefore must not span lines, and no code may follow
  /// such a comment on its last line.
  package static func compacted(_ source: [UInt8]) -> [UInt8] {
    var (text, isInComment) = ([UInt8](), false)
    for indented in source.split(separator: HTTPByte.lineFeed) {
      let line = indented.drop { $0 == HTTPByte.space }
      if isInComment || line.starts(with: "/*".utf8) {
        isInComment = !line.suffix(2).elementsEqual("*/".utf8)
      } else if !line.isEmpty, !line.starts(with: "//".utf8) {
        text += line
        text.append(HTTPByte.lineFeed)
      }
    }
    return text
  }
}
