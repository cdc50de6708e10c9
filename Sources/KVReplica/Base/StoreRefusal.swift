/// Why a store is not served until an administrator has said what is right, in one line.
package struct StoreRefusal: Error, CustomStringConvertible {
  /// The line.
  package let description: String

  /// A refusal with that line.
  package init(description: String) {
    self.description = description
  }
}
