import KVCore
import KVHTTP
import KVLinux
import KVReplica
import KVS3

/// The retention and the legal hold of a version. Its owners decide whether a change is allowed.
extension S3Objects {
  func lock(_ part: S3LockPart, _ exchange: S3Exchange) async throws(ExchangeError) -> Response {
    try await catalog.checkBucket(exchange)
    try exchange.checkHasLocks()
    let found = try await requireLockable(try await versions.find(exchange.version, of: exchange.key), exchange)
    let lock = found.record?.lock ?? VersionLock()
    return .xml(try mappingFailures { () throws(S3Error) in try lock.document(of: part) }, found.fields)
  }

  func changeLock(_ part: S3LockPart, _ exchange: S3Exchange, _ document: [UInt8], at client: borrowing Client)
    async throws(ExchangeError) -> Response
  {
    try await catalog.checkBucket(exchange)
    try exchange.checkHasLocks()
    let change = try mappingFailures { () throws(S3Error) in
      try VersionLock.Change(of: part, try XMLDocument.s3(document), now: .now)
    }
    let purge = RequiredPermission(.purge, keyOrPrefix: exchange.key.bytes)
    let bypasses =
      exchange.head.asksToBypassGovernance
      && access.permits(purge, to: exchange.caller, at: client, exchange.cluster.access)
    let mayUnlock = bypasses || change == .legalHold(false)
    if mayUnlock {
      try await access.check([purge], exchange.subject, from: exchange.caller, at: client, exchange.cluster)
    }
    let changed = try await logger.recording(by: exchange.author) { (found: FoundVersion??) in
      mayUnlock && found.map { $0?.isMarker == false } != false
        ? .lockChange(found ?? nil, exchange.key, by: change) : nil
    } _: { () async throws(ExchangeError) in
      try await versions.change(change, of: exchange.version, exchange.key, bypassesGovernance: bypasses)
    }
    return .written(HTTPResponseHead(status: 200, fields: try await requireLockable(changed, exchange).fields), [])
  }

  private func requireLockable(_ found: FoundVersion?, _ exchange: S3Exchange) async throws(ExchangeError)
    -> FoundVersion
  {
    guard let found, !found.isMarker else { throw await catalog.notFoundError(found?.record, exchange) }
    return found
  }
}

extension FoundVersion {
  fileprivate var fields: HTTPFields { [VersionName.s3Field: s3Name.description] }
}
