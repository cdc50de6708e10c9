import KVCore

/// The set of keys that a policy's resource or condition matches.
struct PolicyKeys: Hashable {
  /// The bucket and the literal text before the first wildcard.
  let prefix: [UInt8]
  /// The pattern for the rest of the key; nil if anything may follow the prefix.
  let pattern: KeyPattern?

  /// By default, the set has all keys that start with `prefix`.
  init(prefix: [UInt8], pattern: KeyPattern? = nil) { (self.prefix, self.pattern) = (prefix, pattern) }

  /// Parses the text after the bucket name and its slash. If `hasVariables` is true, `${*}` is a literal asterisk.
  init(_ text: ArraySlice<UInt8>, in bucket: S3BucketRules, hasVariables: Bool, hasWildcards: Bool = true)
    throws(S3Error)
  {
    let parsed: PolicyPattern
    do throws(UnsupportedPolicy) {
      parsed = try PolicyPattern(text, hasVariables: hasVariables, hasWildcards: hasWildcards)
    } catch {
      throw .unsupportedPolicy(error.reason)
    }
    (prefix, pattern) = (try bucket.prefix(String(decoding: parsed.literal, as: UTF8.self)), parsed.rest)
  }
}
