import KVCore
import KVHTTP

/// Writes the XML documents of S3 responses. All text is escaped and element names are string literals, so that
/// external input cannot inject an element.
package struct XMLWriter: Sendable {
  /// An element name, which can only be created from a string literal.
  package struct Name: ExpressibleByStringLiteral {
    fileprivate let text: String

    package init(stringLiteral text: String) { self.text = text }
  }

  /// The XML declaration that starts every document.
  package static let declaration = Array("<?xml version=\"1.0\" encoding=\"UTF-8\"?>\n".utf8)

  private var bytes = declaration
  /// Whether characters that XML 1.0 forbids are written anyway. Set this for documents from which the client learns
  /// keys, such as listings. Most parsers then reject the document, which is safer than reporting the name of another
  /// object, and the client can request `encoding-type=url`. Other documents only echo the client's input, and
  /// substitute U+FFFD.
  package var keepsAllCharacters = false

  private init() {}

  package enum Namespace: String {
    case s3 = "http://s3.amazonaws.com/doc/2006-03-01/"
    case tokenService = "https://sts.amazonaws.com/doc/2011-06-15/"
  }

  /// Returns a document with the given root element. S3's error documents have no namespace.
  package static func document(
    _ root: Name, namespace: Namespace? = .s3, _ content: (inout XMLWriter) -> Void = { _ in }
  ) -> [UInt8] {
    var writer = XMLWriter()
    writer.open(root, namespace.map { " xmlns=\"\($0.rawValue)\"" } ?? "")
    content(&writer)
    writer.close(root)
    return writer.bytes
  }

  /// Returns a document whose root element contains only `text`.
  package static func document(_ root: Name, text: String) -> [UInt8] {
    document(root) { $0.append(text) }
  }

  /// Serializes a parsed document, without its attributes. The parser has already validated the element names.
  package static func document(_ root: XMLElement) -> [UInt8] {
    document(Name(stringLiteral: root.name)) { $0.append(contentOf: root) }
  }

  private mutating func append(contentOf parsed: XMLElement) {
    if parsed.children.isEmpty { append(parsed.text) }
    for child in parsed.children { element(Name(stringLiteral: child.name)) { $0.append(contentOf: child) } }
  }

  /// Adds an element whose children `content` writes.
  package mutating func element(_ name: Name, _ content: (inout XMLWriter) -> Void) {
    open(name)
    content(&self)
    close(name)
  }

  /// Adds an element with an `xsi:type` attribute, whose children `content` writes.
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

  /// Adds a text element unless `text` is nil.
  package mutating func element(_ name: Name, ifPresent text: String?) {
    if let text { element(name, text) }
  }

  /// Adds an element that holds a number.
  package mutating func element(_ name: Name, _ number: Int) { element(name, "\(number)") }

  /// Adds a timestamp in S3's format, with milliseconds.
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

  /// Adds an element that holds a Boolean.
  package mutating func element(_ name: Name, _ value: Bool) { element(name, value ? "true" : "false") }

  /// Adds an element with the ID and display name of an owner or initiator.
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
    // Text that needs no percent-encoding in a path needs no XML escaping either.
    if PercentCoding.needsNoEncoding(text.utf8.span) { return bytes += text.utf8 }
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

/// The owner of a bucket, an object or an upload, as reported to S3 clients.
package struct S3Owner: Equatable, Sendable {
  package let id: String
  package let displayName: String

  package init(id: String, displayName: String) { (self.id, self.displayName) = (id, displayName) }

  /// Creates an owner whose ID and display name are both `name`.
  package init(_ name: String) { self.init(id: name, displayName: name) }
}
