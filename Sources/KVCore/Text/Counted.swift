/// A number with its noun: `1 byte`, `2 bytes`, `0 files or directories`.
package struct Counted: CustomStringConvertible, Sendable {
  package let description: String

  /// If `plural` is nil, the plural is formed by appending "s".
  package init(_ count: Int, _ singular: String, _ plural: String? = nil) {
    description = "\(count) \(count == 1 ? singular : plural ?? "\(singular)s")"
  }
}
