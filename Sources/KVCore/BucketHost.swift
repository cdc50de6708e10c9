import KVHTTP

extension HTTPRequestHead {
  /// The bucket in a host name such as `bucket.domain` or `bucket.domain:port`. S3's requests and the rules about origins must
  /// agree on it.
  package func bucketInHost(below domain: String) -> String? {
    let name = (fields["Host"] ?? "").prefix { $0 != ":" }.lowercased()
    let suffix = ".\(domain.lowercased())"
    guard name.hasSuffix(suffix), name.utf8.count > suffix.utf8.count else { return nil }
    return String(name.dropLast(suffix.count))
  }
}
