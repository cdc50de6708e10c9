import CExpat
import KVCore

/// Parses untrusted XML with expat. A document type declaration is refused as soon as it starts. This rules out all but
/// the predefined entities; custom entities could expand beyond the available memory, or refer to files.
package enum XMLDocument {
  package static let bytesMax = 4 << 20
  package static let elementsMax = 50_000
  package static let depthMax = 16

  /// Parses a document and returns its root element.
  package static func parse(_ bytes: [UInt8]) throws(XMLError) -> XMLElement {
    guard bytes.count <= bytesMax else { throw XMLError("the document has more than \(bytesMax) bytes") }
    let tree = XMLTree()
    guard let parser = XML_ParserCreate(nil) else { preconditionFailure("no memory for a parser") }
    defer { XML_ParserFree(parser) }
    tree.parser = parser
    // The reference can be unretained, because `tree` outlives the parsing.
    XML_SetUserData(parser, Unmanaged.passUnretained(tree).toOpaque())
    XML_SetStartDoctypeDeclHandler(parser) { tree, _, _, _, _ in
      XMLTree.of(tree).refuse("document types are not read")
    }
    XML_SetElementHandler(
      parser, { tree, name, _ in XMLTree.of(tree).begin(name) }, { tree, _ in XMLTree.of(tree).end() })
    XML_SetCharacterDataHandler(parser) { tree, text, count in XMLTree.of(tree).add(text, count) }
    let status = bytes.withUnsafeBytes { buffer in
      XML_Parse(parser, buffer.bindMemory(to: CChar.self).baseAddress, CInt(buffer.count), 1)
    }
    if let refusal = tree.refusal { throw refusal }
    guard status == XML_STATUS_OK, let root = tree.root else {
      let reason = XML_ErrorString(XML_GetErrorCode(parser)).map { String(cString: $0) } ?? "it is not well-formed"
      throw XMLError("line \(cexpat_line_number(parser)): \(reason)")
    }
    return root
  }
}

/// Builds the element tree from expat's callbacks.
private final class XMLTree {
  /// The parser, which `refuse` stops.
  var parser: XML_Parser?
  private(set) var root: XMLElement?
  private(set) var refusal: XMLError?
  /// The stack of elements that have started but not ended, each with its text so far.
  private var open: [(element: XMLElement, text: [UInt8])] = []
  private var elementCount = 0

  static func of(_ pointer: UnsafeMutableRawPointer?) -> XMLTree {
    guard let pointer else { preconditionFailure("expat gives back what it was given") }
    return Unmanaged<XMLTree>.fromOpaque(pointer).takeUnretainedValue()
  }

  /// Stops parsing with an error. Expat may still call a few handlers afterwards.
  func refuse(_ reason: String) {
    guard refusal == nil else { return }
    refusal = XMLError(reason)
    XML_StopParser(parser, XML_Bool(XML_FALSE))
  }

  func begin(_ name: UnsafePointer<XML_Char>?) {
    guard refusal == nil, let name else { return }
    elementCount += 1
    guard elementCount <= XMLDocument.elementsMax, open.count < XMLDocument.depthMax else {
      return refuse("more than \(XMLDocument.elementsMax) elements, or \(XMLDocument.depthMax) one in the other")
    }
    let local = String(cString: name).split(separator: ":").last ?? ""
    open.append((XMLElement(name: String(local)), []))
  }

  func add(_ text: UnsafePointer<XML_Char>?, _ count: CInt) {
    guard refusal == nil, !open.isEmpty else { return }
    let bytes = UnsafeRawBufferPointer(start: text, count: Int(count))
    open[open.count - 1].text.append(contentsOf: bytes)
  }

  func end() {
    guard refusal == nil, let last = open.popLast() else { return }
    var element = last.element
    element.text = String(decoding: last.text, as: UTF8.self)
    if open.isEmpty { root = element } else { open[open.count - 1].element.children.append(element) }
  }
}
