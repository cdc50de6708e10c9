import KVHTTP

/// S3 and the rules about origins must agree on which URLs are presigned.
extension HTTPTarget {
  /// Whether it has a signature of AWS's. Of the query of another nothing is read, as it need not be one that S3 would take.
  package var isSigned: Bool {
    hasParameter("X-Amz-Signature") || hasParameter("X-Amz-Algorithm") || isSignedByVersion2
  }

  /// Whether it has a signature of version 2. Pages of the web may have one of these, such as `Expires=`, and not all.
  package var isSignedByVersion2: Bool { ["AWSAccessKeyId", "Signature", "Expires"].allSatisfy(hasParameter) }

  private func hasParameter(_ name: String) -> Bool {
    encodedParameters.contains { parameter in
      var value = parameter
      return value.take(upTo: UInt8(ascii: "="))?.spells(name) ?? false
    }
  }
}
