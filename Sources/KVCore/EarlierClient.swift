import KVHTTP

/// What the kvctl of the first release expects, which would take today's answers for failures. It is recognised by `User-Agent`; that of
/// the next release calls itself the same, and understands both.
package enum EarlierClient {
  /// Whether a request comes from it.
  package static func isAsking(_ fields: HTTPFields) -> Bool { fields["User-Agent"] == "kvctl/0.1.0" }

  /// The fields of an answer as it reads them: its entity tags are bare digits.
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
  /// `{"keys":[…],"next":…}`, which is all that it reads.
  var keysAlone: [UInt8] {
    var keys: [String] = []
    for case .value(let value) in entries {
      keys.append("\"\(String(decoding: PercentCoding.encode(value.key), as: UTF8.self))\"")
    }
    let next = next.map { ",\"next\":\"\(ListToken.encode($0))\"" } ?? ""
    return Array("{\"keys\":[\(keys.joined(separator: ","))]\(next)}\n".utf8)
  }
}
