import KVHTTP

/// The fields of a browser form that uploads an object. The form is equivalent to a PUT whose headers arrive in the
/// body.
package struct S3Form: Equatable, Sendable {
  /// The placeholder that is replaced by the file name in any field.
  private static let fileNameVariable = Array("${filename}".utf8)
  /// The form fields that become headers of the PUT, in addition to those that start with one of `objectPrefixes`.
  private static let objectFields: Set<String> = [
    "cache-control", "content-disposition", "content-encoding", "content-language", "content-md5", "content-type",
    "content-digest", "expires", "repr-digest",
    "x-amz-sdk-checksum-algorithm", "x-amz-storage-class", "x-amz-website-redirect-location",
  ]
  private static let objectPrefixes = [
    "x-amz-checksum-", "x-amz-grant-", "x-amz-meta-", "x-amz-object-lock-", "x-amz-server-side-encryption",
  ]
  /// Fields with this prefix are ignored: they need no policy condition and may be repeated.
  private static let ignoredPrefix = "x-ignore-"

  private let bucket: String
  private let fields: [String: [UInt8]]

  /// The object's key in the bucket.
  package let key: [UInt8]

  /// Reads the fields that precede the file. The decoder must have reached the start of the file.
  package init(_ decoder: S3FormDecoder, bucket: String) throws(S3Error) {
    // Old browsers send the whole path.
    let fileName =
      (decoder.fileName ?? []).split(omittingEmptySubsequences: false) { "/\\".utf8.contains($0) }.last ?? []
    var fields: [String: [UInt8]] = [:]
    var byteCount = 0
    for field in decoder.fields where !field.name.hasPrefix(Self.ignoredPrefix) {
      let variables = field.value.ranges(of: Self.fileNameVariable).count
      byteCount += field.value.count + variables * fileName.count
      guard byteCount <= S3FormDecoder.bytesMax else {
        throw S3Error(.maxPostPreDataLengthExceeded, "the fields are too long with the name of the file in them")
      }
      let value = variables == 0 ? field.value : field.value.replacing(Self.fileNameVariable, with: fileName)
      // Repeated metadata fields are joined with commas, like repeated headers. The policy must match the joined value.
      if field.name.hasPrefix("x-amz-meta-"), let earlier = fields[field.name] {
        fields[field.name] = earlier + [HTTPByte.comma] + value
        continue
      }
      guard fields.updateValue(value, forKey: field.name) == nil else {
        throw S3Error(
          argument: field.name, nil, "the form has the field \(HTTPSyntaxError.quote(field.name.utf8.span)) twice")
      }
    }
    // Policies treat the bucket as a field, whose value is the bucket that the form was sent to.
    fields["bucket"] = Array(bucket.utf8)
    guard let key = fields["key"] else {
      throw S3Error(argument: "key", nil, "Bucket POST must contain a field named 'key', before the file")
    }
    guard !key.isEmpty else { throw S3Error(argument: "key", "", "User key must have a length greater than 0.") }
    self.key = try S3ObjectKey.checked(key, in: bucket)
    (self.bucket, self.fields) = (bucket, fields)
  }

  /// The names of all fields that are not ignored, in lower case.
  var names: some Collection<String> { fields.keys }

  /// Returns the bytes of a field. `name` must be in lower case.
  package subscript(_ name: String) -> [UInt8]? { fields[name] }

  /// Returns a field as text, with replacement characters for invalid UTF-8.
  func text(_ name: String) -> String? { self[name].map { String(decoding: $0, as: UTF8.self) } }

  /// Returns the head of the equivalent PUT request.
  package func head() throws(S3Error) -> HTTPRequestHead {
    var head = HTTPRequestHead(
      method: "PUT", target: HTTPTarget(key: Array("\(bucket)/".utf8) + key), fields: ["Transfer-Encoding": "chunked"])
    for (name, value) in fields.sorted(by: { $0.key < $1.key }) where Self.isObjectField(name) {
      let value = value[HTTPByte.trim(value.span, 0..<value.count)]
      guard name.utf8.allSatisfy(HTTPByte.isToken), value.allSatisfy(HTTPByte.isFieldValue) else {
        let quoted = HTTPSyntaxError.quote(name.utf8.span)
        throw S3Error(argument: name, nil, "the field \(quoted) has characters that HTTP cannot send")
      }
      head.fields.append(name == "acl" ? "x-amz-acl" : name, HTTPFields.text(value))
    }
    return head
  }

  private static func isObjectField(_ name: String) -> Bool {
    name == "acl" || objectFields.contains(name) || objectPrefixes.contains { name.hasPrefix($0) }
  }
}
