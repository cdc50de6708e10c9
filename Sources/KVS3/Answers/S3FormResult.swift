import KVCore
import KVHTTP

/// What a form has stored, for the browser that sent it.
package struct S3FormResult: Equatable, Sendable {
  /// Where it can be fetched, as an URL.
  package let location: String
  package let bucket: String
  package let key: [UInt8]
  package let object: S3Object

  package init(location: String, bucket: String, key: [UInt8], _ object: S3Object) {
    (self.location, self.bucket, self.key, self.object) = (location, bucket, key, object)
  }

  /// The answer that the form wants: another page, a document, or nothing.
  package func response(to form: S3Form) -> Response {
    var fields = object.receipt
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
    // As S3 does, also where it is a status that it does not know.
    default: return .written(HTTPResponseHead(status: 204, fields: fields), [])
    }
  }

  /// The page with what was stored in its query; nil for what is no URL, which S3 ignores.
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

  /// Whether it has a scheme and a path or host. Applications have schemes of their own; those that run code are none.
  private static func isAbsoluteURL(_ page: ArraySlice<UInt8>) -> Bool {
    let start = page.prefix { $0 != HTTPByte.colon }
    let scheme = String(decoding: start, as: UTF8.self).lowercased()
    return scheme.first?.isLetter == true
      && scheme.allSatisfy { $0.isASCII && ($0.isLetter || $0.isNumber || "+-.".contains($0)) }
      && !["data", "javascript", "vbscript"].contains(scheme) && page[start.endIndex...].starts(with: ":/".utf8)
      && page.allSatisfy { $0 >= HTTPByte.space && $0 != 0x7F }
  }

  private var document: [UInt8] {
    XMLWriter.document("PostResponse", hasNamespace: false) { writer in
      writer.element("Location", location)
      writer.element("Bucket", bucket)
      writer.element("Key", String(decoding: key, as: UTF8.self))
      writer.element("ETag", "\"\(object.tag)\"")
    }
  }
}
