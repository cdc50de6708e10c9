import KVCore
import KVReplica

/// Keeps other clients from writing below a prefix that follows another store, and a follower from writing anywhere
/// else.
extension Cluster {
  func checkFollowing(_ request: Request, from caller: Caller) throws(ExchangeError) {
    let terms = if case .value(let request) = request { request.options.versionTerms } else { VersioningOptions() }
    guard let key = request.changedKey else { return }
    try checkFollowing(key, from: caller, isFollower: request.isFromFollower, about: request.subject)
    guard !terms.lock.isEmpty, VersionPolicy(of: key.bytes, versionRules).versioning?.hasLocks != true else { return }
    throw .refused(Failure(.badRequest, "\(request.subject): a lock needs a bucket with Object Lock; nothing was done"))
  }

  func checkFollowing(_ key: Key, from caller: Caller, isFollower: Bool, about subject: @autoclosure () -> String)
    throws(ExchangeError)
  {
    guard
      let failure = followedPrefixes.refusal(
        ofChanging: key.bytes, by: caller.name, isFollower: isFollower, about: subject())
    else { return }
    throw .refused(failure)
  }
}
