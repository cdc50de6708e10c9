import KVHTTP

/// Recognises presigned URLs. The S3 gateway and the cross-origin rules must agree on which URLs are presigned.
extension HTTPTarget {
  /// Whether the query has an AWS signature. The query is not decoded, because an unsigned one need not be valid for
  /// S3.
  package var isSigned: Bool {
    hasParameter("X-Amz-Signature") || hasParameter("X-Amz-Algorithm") || isSignedByVersion2
  }

  /// Whether the query has a version 2 signature. All three parameters are required, because ordinary URLs may have one
  /// of them, such as `Expires=`.
  package var isSignedByVersion2: Bool { ["AWSAccessKeyId", "Signature", "Expires"].allSatisfy(hasParameter) }

  private func hasParameter(_ name: String) -> Bool {
    encodedParameters.contains { parameter in
      var value = parameter
      return value.popPrefix(upTo: UInt8(ascii: "="))?.equals(name) ?? false
    }
  }
}
