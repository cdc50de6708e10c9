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
    var fields: HTTPFields = ["ETag": "\"\(object.tag)\""]
    object.checksum?.append(to: &fields)
    if let page = form["success_action_redirect"] ?? form["redirect"], let target = redirection(page) {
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

  /// The page with what was stored in its query; nil for what is no URL of the web, which S3 passes over.
  private func redirection(_ page: [UInt8]) -> String? {
    let isURL = page.starts(with: "http://".utf8) || page.starts(with: "https://".utf8)
    guard isURL, page.allSatisfy({ HTTPByte.isTarget($0) && $0 < 0x80 }) else { return nil }
    let stored = [("bucket", Array(bucket.utf8)), ("key", key), ("etag", Array("\"\(object.tag)\"".utf8))]
    let query = stored.map { "\($0)=\(String(decoding: PercentCoding.encode(component: $1), as: UTF8.self))" }
    let separator = page.contains(HTTPByte.questionMark) ? "&" : "?"
    return String(decoding: page, as: UTF8.self) + separator + query.joined(separator: "&")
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
