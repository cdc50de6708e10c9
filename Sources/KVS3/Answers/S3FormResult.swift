import KVCore
import KVHTTP

/// The result of a form upload, from which the response to the browser is built.
package struct S3FormResult: Equatable, Sendable {
  /// The URL of the stored object.
  package let location: String
  package let bucket: String
  package let key: [UInt8]
  package let object: S3Object

  package init(location: String, bucket: String, key: [UInt8], _ object: S3Object) {
    (self.location, self.bucket, self.key, self.object) = (location, bucket, key, object)
  }

  /// Returns the response that the form requests: a redirect, an XML document or an empty body.
  package func response(to form: S3Form) -> Response {
    var fields = object.uploadResponseFields
    if let target = ["success_action_redirect", "redirect"].compactMap({ form[$0].flatMap(redirection) }).first {
      fields.append("Location", target)
      return .written(HTTPResponseHead(status: 303, fields: fields), [])
    }
    fields.append("Location", location)
    switch form.text("success_action_status") {
    case "200": return .written(HTTPResponseHead(status: 200, fields: fields), [])
    case "201":
      fields.append("Content-Type", "application/xml")
      return .written(HTTPResponseHead(status: 201, fields: fields), document)
    // Like S3, respond with 204 also if the requested status is unknown.
    default: return .written(HTTPResponseHead(status: 204, fields: fields), [])
    }
  }

  /// Returns the redirect URL with the bucket, key and ETag added to its query. Returns nil if `text` is not a URL, in
  /// which case S3 ignores the field.
  private func redirection(_ text: [UInt8]) -> String? {
    let page = text[HTTPByte.trim(text.span, 0..<text.count)]
    guard Self.isAbsoluteURL(page) else { return nil }
    let escaped = page.flatMap { byte in
      HTTPByte.isVisible(byte) ? [byte] : PercentCoding.encode(component: CollectionOfOne(byte))
    }
    let (start, fragment) = (escaped.prefix { $0 != HTTPByte.hash }, escaped.drop { $0 != HTTPByte.hash })
    let stored = [("bucket", Array(bucket.utf8)), ("key", key), ("etag", Array("\"\(object.tag)\"".utf8))]
    let query = stored.map { "\($0)=\(String(decoding: PercentCoding.encode(component: $1), as: UTF8.self))" }
    let separator = start.contains(HTTPByte.questionMark) ? "&" : "?"
    return String(decoding: start + (separator + query.joined(separator: "&")).utf8 + fragment, as: UTF8.self)
  }

  /// Returns whether `page` has a scheme and a path or host. Custom application schemes are accepted, except those that
  /// run code.
  private static func isAbsoluteURL(_ page: ArraySlice<UInt8>) -> Bool {
    let start = page.prefix { $0 != HTTPByte.colon }
    let scheme = String(decoding: start, as: UTF8.self).lowercased()
    return scheme.first?.isLetter == true
      && scheme.allSatisfy { $0.isASCII && ($0.isLetter || $0.isNumber || "+-.".contains($0)) }
      && !["data", "javascript", "vbscript"].contains(scheme) && page[start.endIndex...].starts(with: ":/".utf8)
      && page.allSatisfy { $0 >= HTTPByte.space && $0 != 0x7F }
  }

  private var document: [UInt8] {
    XMLWriter.document("PostResponse", namespace: nil) { writer in
      writer.element("Location", location)
      writer.element("Bucket", bucket)
      writer.element("Key", String(decoding: key, as: UTF8.self))
      writer.element("ETag", "\"\(object.tag)\"")
    }
  }
}
