import KVCore
import KVHTTP

extension S3Copy {
  /// Parses the copy headers. Returns nil if the request has no `x-amz-copy-source`.
  init?(_ head: HTTPRequestHead) throws(S3Error) {
    guard let source = head.fields["x-amz-copy-source"] else { return nil }
    let hasPluses = source.utf8.contains(UInt8(ascii: "+"))
    (bucket, key, version) = try Self.source(source.replacing("+", with: "%20"))
    keyWithPluses = hasPluses ? try Self.source(source).key : nil
    range = try head.fields["x-amz-copy-source-range"].map { text throws(S3Error) in
      guard case .from(let first, let last?) = ByteRange(parsing: text) else {
        throw S3Error(argument: "x-amz-copy-source-range", text, "x-amz-copy-source-range is not bytes=first-last")
      }
      return first...last
    }
    replacesMetadata = try Self.replaces("x-amz-metadata-directive", head)
    replacesTags = try Self.replaces("x-amz-tagging-directive", head)
    expectedOwner = head.fields["x-amz-source-expected-bucket-owner"]
  }

  /// Reads `/bucket/key?versionId=ID`, percent-encoded, with or without the first slash.
  private static func source(_ text: String) throws(S3Error) -> (bucket: String, key: [UInt8], version: VersionName?) {
    let malformed = S3Error(argument: "x-amz-copy-source", text, "x-amz-copy-source is not bucket/key, percent-encoded")
    let parts = HTTPFields.bytes(text).split(separator: HTTPByte.questionMark, maxSplits: 1)
    guard let path = parts.first else { throw malformed }
    let id = parts.dropFirst().first.map { String(decoding: $0.trimmingPrefix("versionId=".utf8), as: UTF8.self) }
    let version = try VersionName(s3: id)
    let decoded: [UInt8]
    do throws(HTTPSyntaxError) { decoded = try PercentCoding.decode(path.span) } catch { throw malformed }
    let names = decoded.drop { $0 == HTTPByte.slash }.split(separator: HTTPByte.slash, maxSplits: 1)
    guard names.count == 2 else { throw malformed }
    let bucket = String(decoding: names[0], as: UTF8.self)
    try S3BucketName.check(bucket)
    return (bucket, try S3ObjectKey.checked(Array(names[1]), in: bucket), version)
  }

  private static func replaces(_ directive: String, _ head: HTTPRequestHead) throws(S3Error) -> Bool {
    switch head.fields[directive]?.uppercased() {
    case nil, "COPY": return false
    case "REPLACE": return true
    default: throw S3Error(argument: directive, head.fields[directive], "\(directive) is neither COPY nor REPLACE")
    }
  }
}
