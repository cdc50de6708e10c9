import KVHTTP

/// Validates bucket names: 3 to 63 lower-case letters, digits, dots and hyphens, so that each can be part of a host
/// name.
package enum S3BucketName {
  package static func check(_ name: String) throws(S3Error) {
    let bytes = Array(name.utf8)
    let labels = bytes.split(separator: HTTPByte.dot, omittingEmptySubsequences: false)
    guard (3...63).contains(bytes.count), labels.allSatisfy(isLabel), !isAddress(labels) else {
      throw S3Error(
        .invalidBucketName,
        "a bucket's name has 3 to 63 lower-case letters, digits, dots and hyphens, and is not an address",
        details: [.bucketName: name])
    }
  }

  /// Returns whether `label` is a valid DNS label, which begins and ends with a letter or digit.
  private static func isLabel(_ label: ArraySlice<UInt8>) -> Bool {
    let hyphen = UInt8(ascii: "-")
    return !label.isEmpty && label.first != hyphen && label.last != hyphen
      && label.allSatisfy { (UInt8(ascii: "a")...UInt8(ascii: "z")).contains($0) || $0.isASCIIDigit || $0 == hyphen }
  }

  private static func isAddress(_ labels: [ArraySlice<UInt8>]) -> Bool {
    labels.count == 4 && labels.allSatisfy { $0.allSatisfy(\.isASCIIDigit) }
  }
}
