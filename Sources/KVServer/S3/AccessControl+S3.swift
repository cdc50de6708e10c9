import KVCore
import KVReplica
import KVS3

extension AccessControl {
  /// Refuses what only a public rule would allow.
  func checkWithoutRules(_ needs: [RequiredPermission], _ exchange: S3Exchange, at client: borrowing Client)
    throws(ExchangeError)
  {
    if let failure = refusalOfUnknownHostName([], exchange.caller, client, exchange.cluster) { throw .refused(failure) }
    let configured = exchange.cluster.configuration.access
    guard !needs.allSatisfy({ permits($0, to: exchange.caller, at: client, configured) }) else { return }
    throw ExchangeError(S3Error(.accessDenied, "\(exchange.subject): only the objects of the bucket are public"))
  }

  /// Delays the response to an authentication failure, as for other dialects, to slow down the guessing of secrets.
  func delayResponse(to client: borrowing Client, after error: S3Error) async {
    if [.invalidAccessKeyID, .signatureDoesNotMatch].contains(error.code) { await throttle(client.ipAddress) }
  }
}
