import KVHTTP

/// The conditions of requests as HTTP writes them. Clients of S3 may leave out the quotes around a tag, and have names of
/// their own for the conditions on what is copied.
package enum S3Conditions {
  private static let names = ["If-Match", "If-None-Match", "If-Modified-Since", "If-Unmodified-Since"]

  /// Those on what the request is about.
  package static func ofObject(_ head: HTTPRequestHead) -> HTTPFields {
    var conditions = conditions(head, prefix: "")
    if let value = head.fields["If-Range"] {
      // Dates have blanks, and tags none.
      conditions.append("If-Range", value.contains(" ") || value.hasPrefix("W/") ? value : quoted(value))
    }
    return conditions
  }

  /// Those on the source of a copy.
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

  /// What a Content-Encoding says of the object itself, or nil for nothing: the chunks of AWS's own go no further.
  package static func contentEncoding(_ fields: HTTPFields) -> String? {
    let codings = fields.all("Content-Encoding").joined(separator: ",").split(separator: ",")
      .map { $0.filter { $0 != " " && $0 != "\t" } }.filter { !$0.isEmpty && $0.lowercased() != "aws-chunked" }
    return codings.isEmpty ? nil : codings.joined(separator: ", ")
  }
}
