import KVCore
import KVHTTP
import KVLinux
import KVReplica
import KVS3

/// Settings and access lists. kvnode keeps none: it reports what holds for all buckets, and accepts a change only if it asks for
/// what is so already.
extension S3Gateway {
  func answer(_ setting: S3BucketSetting, _ exchange: S3Exchange) async throws(ExchangeError) -> Response {
    try await bucket(exchange)
    let region = exchange.cluster.configuration.s3.reportedRegion
    return .xml(try mappingFailures { () throws(S3Error) in try setting.document(region: region) })
  }

  func change(
    _ setting: S3BucketSetting, _ exchange: S3Exchange, _ document: [UInt8]
  ) async throws(ExchangeError) -> Response {
    try await bucket(exchange)
    let anonymous = exchange.cluster.access.anonymousGrants(isOwnHost: false)
    let isPublic = [Permission.read, .list, .create, .delete].contains {
      anonymous.permitAny($0, below: Array("\(exchange.bucket)/".utf8))
    }
    guard let wanted = try? XMLDocument.s3(document), setting.isInForce(wanted, isPublic: isPublic) else {
      throw Self.notImplemented("changing ?\(setting.rawValue) of a bucket")
    }
    return .written(HTTPResponseHead(status: 200), [])
  }

  func deleteSetting(_ exchange: S3Exchange) async throws(ExchangeError) -> Response {
    try await bucket(exchange)
    return .written(HTTPResponseHead(status: 204), [])
  }

  /// Tokens decide who may do what. The list says what S3 has for that: the owner may do all.
  func accessList(_ exchange: S3Exchange) async throws(ExchangeError) -> Response {
    let owner = try await owner(exchange)
    return .xml(try mappingFailures { () throws(S3Error) in try S3AccessList(owner: owner).document })
  }

  func changeAccess(
    to canned: String?, _ exchange: S3Exchange, _ document: [UInt8]
  ) async throws(ExchangeError) -> Response {
    let owner = try await owner(exchange)
    guard !exchange.head.fields.contains(prefix: "x-amz-grant-"),
      let name = canned ?? (try? S3AccessList(try XMLDocument.s3(document)))?.cannedName(owner: owner),
      isInForce(name, exchange)
    else { throw Self.accessByList }
    return .written(HTTPResponseHead(status: 200), [])
  }

  /// Refuses to create a bucket or an object with an access list that would not be in force.
  func checkAccessList(_ exchange: S3Exchange) throws(ExchangeError) {
    switch exchange.request.action {
    case .createBucket, .putObject, .copyObject, .createUpload: break
    default: return
    }
    let isSo = exchange.head.fields["x-amz-acl"].map { isInForce($0, exchange) } ?? true
    guard isSo, !exchange.head.fields.contains(prefix: "x-amz-grant-") else { throw Self.accessByList }
  }

  /// The owner of the bucket or object, which must exist.
  private func owner(_ exchange: S3Exchange) async throws(ExchangeError) -> S3Owner {
    let owner = exchange.owner(try await bucket(exchange))
    if exchange.request.key != nil { _ = try await object(exchange) }
    return owner
  }

  private func isInForce(_ canned: String, _ exchange: S3Exchange) -> Bool {
    switch canned {
    case "", "private", "bucket-owner-read", "bucket-owner-full-control": return true
    case "public-read":
      let need = Need(exchange.request.key == nil ? .list : .read, keys: exchange.key.bytes)
      return exchange.cluster.access.anonymousGrants(isOwnHost: false).permit(need)
    default: return false
    }
  }

  private static let accessByList = ExchangeError(
    S3Error(
      .notImplemented,
      "who may do what is said by tokens and by Anonymous=, which do not allow what the access list is to allow"))
}
