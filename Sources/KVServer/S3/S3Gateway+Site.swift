import KVCore
import KVHTTP
import KVReplica

extension S3Gateway {
  /// Serves a follower's `SiteRequest`. The bucket need not exist.
  nonisolated(nonsending) func describeSite(
    _ request: SiteRequest, _ exchange: S3Exchange, at client: borrowing Client
  ) async throws(ExchangeError) -> Response {
    try await checkKnowsRules(exchange)
    let cluster = values.singleFiles.current.value
    let allowed = access.grants(of: exchange.caller, at: client, cluster)
    let description = await ruleListing.describeSite(request, for: allowed, cluster)
    let fields: HTTPFields = ["Content-Type": "application/json", "Cache-Control": "no-store"]
    return .written(HTTPResponseHead(status: 200, fields: fields), description.bytes)
  }
}
