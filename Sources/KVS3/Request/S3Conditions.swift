import KVHTTP

/// Converts S3's conditional headers to standard HTTP. S3 clients may omit the quotes around an ETag, and use separate
/// header names for conditions on the source of a copy.
package enum S3Conditions {
  private static let names = ["If-Match", "If-None-Match", "If-Modified-Since", "If-Unmodified-Since"]

  /// Returns the conditions on the request's target object.
  package static func ofObject(_ head: HTTPRequestHead) -> HTTPFields {
    var conditions = conditions(head, prefix: "")
    if let value = head.fields["If-Range"] {
      // Dates contain spaces, and ETags do not.
      conditions.append("If-Range", value.contains(" ") || value.hasPrefix("W/") ? value : quoted(value))
    }
    return conditions
  }

  /// Returns the conditions on the source of a copy.
  package static func ofSource(_ head: HTTPRequestHead) -> HTTPFields { conditions(head, prefix: "x-amz-copy-source-") }

  private static func conditions(_ head: HTTPRequestHead, prefix: String) -> HTTPFields {
    var conditions = HTTPFields()
    for name in names {
      guard let value = head.fields[prefix + name] else { continue }
      conditions.append(name, name.hasSuffix("Match") ? quoted(value) : value)
    }
    return conditions
  }

  private static func quoted(_ tags: String) -> String {
    if tags.contains("\"") || tags == "*" { return tags }
    return tags.split(separator: ",").map { "\"\($0.filter { $0 != " " })\"" }.joined(separator: ", ")
  }

  /// Returns the object's Content-Encoding without `aws-chunked`, which only describes the transfer. Returns nil if
  /// nothing remains.
  package static func contentEncoding(_ fields: HTTPFields) -> String? {
    let codings = fields.all("Content-Encoding").joined(separator: ",").split(separator: ",")
      .map { $0.filter { $0 != " " && $0 != "\t" } }.filter { !$0.isEmpty && $0.lowercased() != "aws-chunked" }
    return codings.isEmpty ? nil : codings.joined(separator: ", ")
  }
}
