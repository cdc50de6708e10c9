import KVCore
import KVHTTP

/// The tag set of an object or a bucket: key-value pairs, sorted by key.
package struct S3Tags: Equatable, Sendable {
  package struct Tag: Equatable, Sendable {
    package let key: String
    package let value: String

    package init(key: String, value: String) { (self.key, self.value) = (key, value) }
  }

  /// The kind of resource that is tagged.
  package enum Owner: Sendable {
    case object
    case bucket

    /// The maximum number of tags on such a resource.
    package var tagsMax: Int { self == .object ? 10 : 50 }
  }

  package static let keyCharactersMax = 128
  package static let valueCharactersMax = 256

  package let tags: [Tag]

  package init(_ tags: [Tag] = [], of owner: Owner = .object) throws(S3Error) {
    guard tags.count <= owner.tagsMax else {
      throw S3Error(.invalidTag, "there are \(tags.count) tags, the most is \(owner.tagsMax)")
    }
    for tag in tags {
      guard (1...Self.keyCharactersMax).contains(tag.key.unicodeScalars.count),
        tag.value.unicodeScalars.count <= Self.valueCharactersMax
      else {
        throw S3Error(
          .invalidTag,
          "a tag has a key of 1 to \(Self.keyCharactersMax) characters and a value of at most \(Self.valueCharactersMax)",
          details: [.tagKey: tag.key]
        )
      }
    }
    let sorted = tags.sorted { $0.key.utf8.lexicographicallyPrecedes($1.key.utf8) }
    for (tag, next) in zip(sorted, sorted.dropFirst()) where tag.key.utf8.elementsEqual(next.key.utf8) {
      throw S3Error(.invalidTag, "two tags have the same key", details: [.tagKey: tag.key])
    }
    self.tags = sorted
  }

  /// Parses the `x-amz-tagging` header, which is encoded like a query string. The set is empty if the header is absent.
  package init(_ head: HTTPRequestHead) throws(S3Error) {
    let query: HTTPQuery
    do throws(HTTPSyntaxError) {
      query = try HTTPQuery(head.fields["x-amz-tagging"].map { HTTPFields.bytes($0) })
    } catch { throw S3Error(.invalidTag, "x-amz-tagging: \(error.reason)") }
    try self.init(query.parameters.map { Tag(key: $0.name, value: String(decoding: $0.value, as: UTF8.self)) })
  }

  /// Parses a `Tagging` document.
  package init(_ document: XMLElement, of owner: Owner = .object) throws(S3Error) {
    guard document.name == "Tagging", let set = document["TagSet"] else {
      throw S3Error(.malformedXML, "the document is not a Tagging")
    }
    try self.init(tagsIn: set, of: owner)
  }

  /// Parses the tags of a `CreateBucketConfiguration`. The set is empty if the document has none.
  package init(ofNewBucket configuration: XMLElement) throws(S3Error) {
    try self.init(tagsIn: configuration["Tags"], of: .bucket)
  }

  private init(tagsIn set: XMLElement?, of owner: Owner) throws(S3Error) {
    var tags: [Tag] = []
    for element in set?.all("Tag") ?? [] {
      guard let key = element["Key"], let value = element["Value"] else {
        throw S3Error(.malformedXML, "a tag without Key or Value")
      }
      tags.append(Tag(key: key.text, value: value.text))
    }
    try self.init(tags, of: owner)
  }

  /// The response to GetObjectTagging or GetBucketTagging.
  package var document: [UInt8] {
    XMLWriter.document("Tagging") { writer in
      writer.element("TagSet") { writer in
        for tag in tags {
          writer.element("Tag") { writer in
            writer.element("Key", tag.key)
            writer.element("Value", tag.value)
          }
        }
      }
    }
  }
}
