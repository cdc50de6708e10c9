import KVCore
import KVReplica
import KVS3

/// Applies the session policy of a temporary access key. The parent's permissions are checked separately, as for any
/// caller.
extension S3Exchange {
  /// Throws unless the session policy, if there is one, allows what the request's head asks for.
  func checkSessionPolicy() throws(ExchangeError) {
    guard caller.session?.policy != nil else { return }
    guard let requests = request.policyRequests(head) else {
      throw ExchangeError(S3Error(.accessDenied, "\(subject): no session policy can allow this request"))
    }
    try checkSessionPolicy(allows: requests)
  }

  func checkSessionPolicy(allows requests: @autoclosure () -> [PolicyRequest]) throws(ExchangeError) {
    if let error = caller.session?.refusal(of: requests()) { throw ExchangeError(error) }
  }

  /// Returns an action, such as `PutObjectTagging`, on the bucket or object of this request.
  func policyRequest(_ action: String) -> PolicyRequest { PolicyRequest(action, bucket: bucket, key: request.key) }

  /// Whether the session policy keeps the object's locks out of the response's headers. Only the responses to
  /// GET and HEAD have such headers.
  var hidesLocksFromSession: Bool {
    guard let policy = caller.session?.policy, request.key != nil, head.method == "GET" || head.method == "HEAD"
    else { return false }
    return !S3LockPart.allCases.allSatisfy { policy.allows(policyRequest("Get\($0.policyName)")) }
  }
}
