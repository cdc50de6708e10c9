/// An error that prevents a store from being served until an administrator resolves it.
package struct StoreRefusal: Error, CustomStringConvertible {
  /// The reason, in one line.
  package let description: String

  package init(description: String) {
    self.description = description
  }
}
