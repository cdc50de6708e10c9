import KVHTTP

/// The `[S3]` section: how the node answers in the dialect of S3. docs/s3.md specifies that.
package struct S3Settings: Sendable, Equatable {
  /// Behind which domain hosts have the names of buckets, in lower case; nil if only paths name them.
  package var domain: String?
  /// The name of the region; nil if it is not set: then a bucket may be created in any.
  package var region: String?
  /// After which time an upload in parts is given up that no client has ended.
  package var uploadExpiry = Duration.seconds(7 * 24 * 3600)

  /// What an object's entity tag is.
  package var entityTag = EntityTag.md5

  /// What an object's entity tag is.
  package enum EntityTag: String, Sendable, WordSetting {
    /// The MD5 of its bytes, as S3 has it, which a processor computes more slowly than a fast network brings them.
    case md5
    /// The checksum that every value has. The MD5 is computed for clients alone that state it.
    case xxh3
  }

  /// The region that buckets are reported to be in. Clients that are told no other sign for `us-east-1`.
  package var reportedRegion: String { region ?? "us-east-1" }

  /// Paths name buckets.
  package init() {}

  /// Reads a domain, without a dot before it.
  static func parseDomain(_ text: String) throws(SettingError) -> String? {
    let isName = text.utf8.allSatisfy {
      $0.isASCIILetter || $0.isASCIIDigit || $0 == HTTPByte.dot || $0 == UInt8(ascii: "-")
    }
    guard isName, text.first != ".", text.last != "." else {
      throw SettingError(expected: "a domain such as s3.example.com, under which each bucket is a host")
    }
    return text.lowercased()
  }

  /// Reads after which time uploads are given up.
  static func parseExpiry(_ text: String) throws(SettingError) -> Duration {
    let duration = try TimeSpan(parsing: text).duration
    guard duration >= .seconds(60) else { throw SettingError(expected: "a time span of a minute or more, such as 7d") }
    return duration
  }

  /// Reads the name of a region.
  static func parseRegion(_ text: String) throws(SettingError) -> String? {
    guard text.utf8.count <= 64,
      text.utf8.allSatisfy({ $0.isASCIILetter || $0.isASCIIDigit || $0 == UInt8(ascii: "-") })
    else {
      throw SettingError(expected: "a region such as us-east-1: letters, digits and hyphens")
    }
    return text
  }
}
