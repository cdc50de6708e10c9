/// A request to measure or to free the space that uploads occupy in addition to the stored values. docs/http.md
/// specifies it.
package struct LeftoversRequest: Equatable, Sendable {
  /// The name of the request's query parameter.
  package static let parameter = "leftovers"

  /// The key prefix that selects the uploads.
  package let prefix: [UInt8]
  /// Whether the space is to be freed.
  package let freesSpace: Bool
  /// Unfinished uploads are included only if they have been idle for this long.
  package let idleSeconds: Int

  package init(below prefix: [UInt8], freesSpace: Bool, idleSeconds: Int) {
    (self.prefix, self.freesSpace, self.idleSeconds) = (prefix, freesSpace, idleSeconds)
  }
}

/// The space that uploads occupy in addition to the stored values, counted for one copy.
package struct Leftovers: Equatable, Sendable {
  /// The maximum size of the JSON form.
  package static let encodedBytesMax = 4096

  /// Uploads that can still be completed, and have parts.
  package var unfinishedUploads = 0
  package var unfinishedBytes = 0
  /// Parts that no longer belong to any value.
  package var retainedParts = 0
  package var retainedBytes = 0

  package init() {}

  /// Reads `json`; nil if the text is something else.
  package init?(parsing text: [UInt8]) {
    guard let object = try? FlatJSONObject(parsing: text), let uploads = object.integer("unfinished_uploads"),
      let uploadBytes = object.integer("unfinished_bytes"), let parts = object.integer("retained_parts"),
      let partBytes = object.integer("retained_bytes")
    else { return nil }
    (unfinishedUploads, unfinishedBytes, retainedParts, retainedBytes) = (uploads, uploadBytes, parts, partBytes)
  }

  package var isEmpty: Bool { self == Leftovers() }

  package var json: JSONObject {
    var object = JSONObject()
    object.add("unfinished_uploads", unfinishedUploads)
    object.add("unfinished_bytes", unfinishedBytes)
    object.add("retained_parts", retainedParts)
    object.add("retained_bytes", retainedBytes)
    return object
  }
}
