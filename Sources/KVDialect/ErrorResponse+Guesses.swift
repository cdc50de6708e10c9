import KVCore

/// Guesses about the errors of released nodes, which send no code.
///
/// No other code may recognize a node's error by its wording. The phrases here are those of the releases, so they do
/// not follow later changes of the messages.
extension ErrorResponse {
  /// The code that a current node would have stated, judged by the status and the wording.
  var guessedCode: Failure.Code? {
    switch status {
    case 400 where line.contains("no digest of a supported algorithm"): .unsupportedDigest
    case 400 where line.contains("Content-Digest"): .wrongDigest
    case 401 where line.contains("a token is needed"): .accessKeyRequired
    case 401 where line.contains("the token "): .accessKeyRejected
    case 403 where line.hasSuffix("(Required= in [TLS])"): .encryptionRequired
    case 403 where ["(Secret=", "(AllowedPeers=", "in [TLS])"].contains(where: line.contains): .peerDenied
    case 403 where line.contains(" permission"): .permissionDenied
    default: nil
    }
  }

  /// Returns whether the node runs a release that does not know the request called `name`, such as `VERSIONS`. Such a
  /// node rejects the query with 400, and its message does not begin with the name.
  package func showsLack(ofRequest name: String) -> Bool { status == 400 && statedCode == nil && !line.hasPrefix(name) }
}
