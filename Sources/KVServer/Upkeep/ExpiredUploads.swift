import KVCore
import KVHTTP
import KVLinux
import KVReplica
import Logging

/// Gives up uploads in parts that no client has completed or aborted within `UploadExpiry=`. Each node looks at those that lie on
/// its own disk; where there are copies, one of them counts it.
struct ExpiredUploads: Worker {
  let s3: S3Gateway
  let current: CurrentCluster
  let metrics: Metrics
  let logger: Logger
  let pace = Duration.seconds(60)

  mutating func step() async {
    let cluster = current.value
    await forEachExpired(S3UploadName.all, cluster) { name in
      guard let upload = S3UploadName(parsing: name), (try? await s3.forget(upload, cluster)) == true else { return }
      metrics.countExpiredUpload()
      logger.info("an upload that nobody has ended is given up (UploadExpiry=)", metadata: ["key": "\(upload.object)"])
    }
    // An upload is older than its parts, so that these have none any more: they came when it had ended.
    await forEachExpired(S3UploadName.allParts, cluster) { name in
      if let part = try? Key(name) { _ = try? await s3.values.delete(part) }
    }
  }

  /// Gives up what has such a name and lies here for longer than allowed. What cannot be done now is tried again.
  private func forEachExpired(_ prefix: [UInt8], _ cluster: Cluster, _ giveUp: ([UInt8]) async -> Void) async {
    let limit = cluster.configuration.s3.uploadExpiry
    var request = ListRequest(prefix: prefix)
    request.isOwnOnly = true
    while let page = try? await s3.values.list(request, cluster) {
      for case .value(let value) in page.entries {
        let age = Duration.seconds(HTTPDate.now.secondsSince1970 - value.modifiedAt.secondsSince1970)
        if age > limit { await giveUp(value.key) }
      }
      guard let next = page.next else { return }
      request.from = next
    }
  }
}
