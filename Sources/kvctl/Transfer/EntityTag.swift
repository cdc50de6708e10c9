import ArgumentParser
import KVCore

/// Identifies the content of a value: `xxh3-` followed by the 32 hex digits of its checksum, or the digits alone.
struct EntityTag: ExpressibleByArgument, Equatable, Sendable, CustomStringConvertible {
  let checksum: ValueChecksum
  /// The tag as it was given, without the quotes that HTTP puts around it.
  let description: String

  /// Reads a tag with or without its quotes.
  init?(argument: String) {
    let isQuoted = argument.count > 2 && argument.hasPrefix("\"") && argument.hasSuffix("\"")
    let text = (isQuoted ? String(argument.dropFirst().dropLast()) : argument).lowercased()
    guard let checksum = ValueChecksum(entityTag: text[...]) else { return nil }
    self.checksum = checksum
    description = text
  }

  /// Creates the tag of a value with the given checksum.
  init(_ checksum: ValueChecksum) { (self.checksum, description) = (checksum, checksum.entityTag) }

  /// Adds the tag to JSON output, both as bare digits (`etag`) and in the form that HTTP responses use (`entityTag`).
  func add(to object: inout JSONObject) {
    object.add("etag", digits)
    object.add("entityTag", checksum.entityTag)
  }

  /// The checksum's digits.
  var digits: String { checksum.description }

  /// The quoted tag, for use in a header field.
  var field: String { "\"\(checksum.entityTag)\"" }

  /// Returns whether the tag denotes the given checksum.
  func matches(_ other: ValueChecksum) -> Bool { checksum == other }

  /// Two tags are equal if their checksums are equal, regardless of spelling.
  static func == (left: EntityTag, right: EntityTag) -> Bool { left.checksum == right.checksum }
}
