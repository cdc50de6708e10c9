import KVHTTP

extension HTTPRequestHead {
  /// Returns the bucket in a host name such as `bucket.domain` or `bucket.domain:port`. S3 request parsing and the
  /// cross-origin rules must agree on the bucket.
  package func bucketInHost(below domain: String) -> String? {
    let name = (fields["Host"] ?? "").prefix { $0 != ":" }.lowercased()
    let suffix = ".\(domain.lowercased())"
    guard name.hasSuffix(suffix), name.utf8.count > suffix.utf8.count else { return nil }
    return String(name.dropLast(suffix.count))
  }
}
