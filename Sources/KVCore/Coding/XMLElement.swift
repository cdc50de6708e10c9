/// An XML element: its name without a namespace prefix, its text and its children. Attributes are not kept.
package struct XMLElement: Equatable, Sendable {
  package let name: String
  /// The text directly inside the element, excluding that of its children.
  package var text: String
  package var children: [XMLElement]

  package init(name: String, text: String = "", children: [XMLElement] = []) {
    (self.name, self.text, self.children) = (name, text, children)
  }

  /// Returns all children with the given name.
  package func all(_ name: String) -> [XMLElement] { children.filter { $0.name == name } }

  /// Returns the first child with the given name.
  package subscript(_ name: String) -> XMLElement? { children.first { $0.name == name } }
}

/// The error for XML that is malformed or unsupported.
package struct XMLError: Error, Equatable, CustomStringConvertible {
  package let description: String

  package init(_ description: String) { self.description = description }
}
