import KVHTTP

/// The `[S3]` section: the settings of the S3 gateway, which docs/s3.md specifies.
package struct S3Settings: Sendable, Equatable {
  /// The lower-case domain whose subdomains are bucket names; nil if buckets are named only in paths.
  package var domain: String?
  /// The name of the region. If nil, a bucket may be created in any region.
  package var region: String?
  /// The time after which an unfinished multipart upload is aborted.
  package var uploadExpiry = Duration.seconds(7 * 24 * 3600)

  package var entityTag = EntityTag.md5

  /// The hash that serves as an object's entity tag.
  package enum EntityTag: String, Sendable, WordSetting {
    /// The MD5 of the object, as in S3. Computing it is slower than a fast network.
    case md5
    /// The checksum that every value has. The MD5 is then computed only for clients that send one.
    case xxh3
  }

  /// The region that is reported for buckets. The default is `us-east-1`, for which unconfigured clients sign.
  package var reportedRegion: String { region ?? "us-east-1" }

  package init() {}

  /// Parses `Domain=`, which must not begin or end with a dot.
  static func parseDomain(_ text: String) throws(SettingError) -> String? {
    let isName = text.utf8.allSatisfy {
      $0.isASCIILetter || $0.isASCIIDigit || $0 == HTTPByte.dot || $0 == UInt8(ascii: "-")
    }
    guard isName, text.first != ".", text.last != "." else {
      throw SettingError(expected: "a domain such as s3.example.com, under which each bucket is a host")
    }
    return text.lowercased()
  }

  /// Parses `UploadExpiry=`.
  static func parseExpiry(_ text: String) throws(SettingError) -> Duration {
    let duration = try TimeSpan(parsing: text).duration
    guard duration >= .seconds(60) else { throw SettingError(expected: "a time span of a minute or more, such as 7d") }
    return duration
  }

  /// Parses `Region=`.
  static func parseRegion(_ text: String) throws(SettingError) -> String? {
    guard text.utf8.count <= 64,
      text.utf8.allSatisfy({ $0.isASCIILetter || $0.isASCIIDigit || $0 == UInt8(ascii: "-") })
    else {
      throw SettingError(expected: "a region such as us-east-1: letters, digits and hyphens")
    }
    return text
  }
}
