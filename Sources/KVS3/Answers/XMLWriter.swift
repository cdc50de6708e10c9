import KVCore
import KVHTTP

/// Writes the documents that S3 answers with. All text is escaped, and names of elements stand in our source, so that
/// nothing from outside can add an element.
package struct XMLWriter: Sendable {
  /// A name that stands in our source: it can only be a literal.
  package struct Name: ExpressibleByStringLiteral {
    fileprivate let text: String

    package init(stringLiteral text: String) { self.text = text }
  }

  /// What every document begins with.
  package static let declaration = Array("<?xml version=\"1.0\" encoding=\"UTF-8\"?>\n".utf8)

  private var bytes = declaration
  /// Whether the client learns names from this document, as from a listing. A character that XML 1.0 lacks is then written all the
  /// same, and most parsers refuse the document: better than the name of another object. The client can ask for
  /// `encoding-type=url`. Other documents only repeat what the client has sent, and have U+FFFD in its place.
  package var keepsAllCharacters = false

  private init() {}

  /// The namespace of all documents but errors.
  private static let namespace = " xmlns=\"http://s3.amazonaws.com/doc/2006-03-01/\""

  /// A document with that root. Errors have no namespace.
  package static func document(
    _ root: Name, hasNamespace: Bool = true, _ content: (inout XMLWriter) -> Void = { _ in }
  ) -> [UInt8] {
    var writer = XMLWriter()
    writer.open(root, hasNamespace ? namespace : "")
    content(&writer)
    writer.close(root)
    return writer.bytes
  }

  /// A document that is one element with a text.
  package static func document(_ root: Name, text: String) -> [UInt8] {
    document(root) { $0.append(text) }
  }

  /// A document that was parsed, less its attributes. The parser has checked its names.
  package static func document(_ root: XMLElement) -> [UInt8] {
    document(Name(stringLiteral: root.name)) { $0.append(contentOf: root) }
  }

  private mutating func append(contentOf parsed: XMLElement) {
    if parsed.children.isEmpty { append(parsed.text) }
    for child in parsed.children { element(Name(stringLiteral: child.name)) { $0.append(contentOf: child) } }
  }

  /// Adds an element that holds others.
  package mutating func element(_ name: Name, _ content: (inout XMLWriter) -> Void) {
    open(name)
    content(&self)
    close(name)
  }

  /// Adds an element that holds others and has a type of XML Schema.
  package mutating func element(_ name: Name, type: Name, _ content: (inout XMLWriter) -> Void) {
    open(name, " xmlns:xsi=\"http://www.w3.org/2001/XMLSchema-instance\" xsi:type=\"\(type.text)\"")
    content(&self)
    close(name)
  }

  /// Adds an element that holds a text.
  package mutating func element(_ name: Name, _ text: String) {
    open(name)
    append(text)
    close(name)
  }

  /// Adds a detail of an error.
  mutating func element(_ name: S3Error.Detail, _ text: String) {
    bytes += "<\(name.rawValue)>".utf8
    append(text)
    bytes += "</\(name.rawValue)>".utf8
  }

  /// Adds an element where there is a text for it.
  package mutating func element(_ name: Name, ifPresent text: String?) {
    if let text { element(name, text) }
  }

  /// Adds an element that holds a number.
  package mutating func element(_ name: Name, _ number: Int) { element(name, "\(number)") }

  /// Adds a moment as S3 writes it, with milliseconds.
  mutating func element(_ name: Name, _ date: HTTPDate, millisecond: UInt16 = 0) {
    open(name)
    bytes.append(addingCapacity: HTTPDate.dayAndTimeBytes) { date.writeDayAndTime(to: &$0) }
    bytes += (millisecond == 0 ? ".000Z" : ".\(String(1000 + millisecond).dropFirst())Z").utf8
    close(name)
  }

  /// Adds an element that holds a text between quotes.
  mutating func element(_ name: Name, quoting text: String) {
    open(name)
    bytes += "&quot;".utf8
    append(text)
    bytes += "&quot;".utf8
    close(name)
  }

  /// Adds an element that holds a truth value.
  package mutating func element(_ name: Name, _ value: Bool) { element(name, value ? "true" : "false") }

  /// Adds who owns something, or began it.
  package mutating func element(_ name: Name, _ owner: S3Owner) {
    element(name) { writer in
      writer.element("ID", owner.id)
      writer.element("DisplayName", owner.displayName)
    }
  }

  private mutating func open(_ name: Name, _ attributes: String = "") {
    bytes.append(addingCapacity: name.text.utf8.count + attributes.utf8.count + 2) { text in
      text.append(UInt8(ascii: "<"))
      text.append(text: name.text)
      if !attributes.isEmpty { text.append(text: attributes) }
      text.append(UInt8(ascii: ">"))
    }
  }

  private mutating func close(_ name: Name) {
    bytes.append(addingCapacity: name.text.utf8.count + 3) { text in
      text.append(UInt8(ascii: "<"))
      text.append(HTTPByte.slash)
      text.append(text: name.text)
      text.append(UInt8(ascii: ">"))
    }
  }

  private mutating func append(_ text: String) {
    // Text that a path can hold as it is has no markup either.
    if PercentCoding.isOwnPath(text.utf8.span) { return bytes += text.utf8 }
    for scalar in text.unicodeScalars {
      switch scalar {
      case "&": bytes += "&amp;".utf8
      case "<": bytes += "&lt;".utf8
      case ">": bytes += "&gt;".utf8
      case "\"": bytes += "&quot;".utf8
      case _ where !keepsAllCharacters && ControlCharacters.isAbsentFromXML(scalar.value): bytes += "\u{FFFD}".utf8
      case ..<" ": bytes += "&#\(scalar.value);".utf8
      case _ where scalar.isASCII: bytes.append(UInt8(scalar.value))
      default: bytes += scalar.utf8
      }
    }
  }
}

/// Who owns a bucket, an object or an upload, as S3 names them.
package struct S3Owner: Equatable, Sendable {
  package let id: String
  package let displayName: String

  package init(id: String, displayName: String) { (self.id, self.displayName) = (id, displayName) }

  /// An owner that has one name for everything.
  package init(_ name: String) { self.init(id: name, displayName: name) }
}
