import KVHTTP

/// Compatibility with the kvctl of the first release, which would treat the current responses as failures. That kvctl
/// is recognised by its `User-Agent`. The next release sends the same value, but understands both forms.
package enum EarlierClient {
  /// Returns whether a request comes from the first release's kvctl.
  package static func isSender(_ fields: HTTPFields) -> Bool { fields["User-Agent"] == "kvctl/0.1.0" }

  /// Returns the response fields in the form that this client expects, in which entity tags are bare digits.
  package static func translated(_ fields: HTTPFields) -> HTTPFields {
    guard let tag = fields["ETag"], let checksum = ValueChecksum(entityTag: tag.dropFirst().dropLast()) else {
      return fields
    }
    var translated = fields
    translated.replace("ETag", by: "\"\(checksum)\"")
    return translated
  }
}

extension ListPage {
  /// The page as `{"keys":[…],"next":…}`, the only form that the first release's kvctl reads.
  var keysOnlyJSON: [UInt8] {
    var keys: [String] = []
    for case .value(let value) in entries {
      keys.append("\"\(String(decoding: PercentCoding.encode(value.key), as: UTF8.self))\"")
    }
    let next = next.map { ",\"next\":\"\(ListToken.encode($0))\"" } ?? ""
    return Array("{\"keys\":[\(keys.joined(separator: ","))]\(next)}\n".utf8)
  }
}
