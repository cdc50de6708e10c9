import KVCore
import KVHTTP
import KVLinux
import KVReplica
import Logging

/// Gives up uploads, of S3 or resumable, that no client has completed or aborted within `UploadExpiry=`. Each node looks at those that lie on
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
      guard let upload = S3UploadName(parsing: name), (try? await s3.forget(upload)) == true else { return }
      count(upload.object)
    }
    await forEachExpired(S3UploadName.allParts, cluster) { name in
      guard let key = try? Key(name) else { return }
      if UploadRecord.isStored(under: key) { return await endUpload(recordedAt: key) }
      // An upload of S3 is older than its parts, so that these have none any more: they came when it had ended.
      _ = try? await s3.values.delete(key)
    }
  }

  private func endUpload(recordedAt key: Key) async {
    // The copy that was listed may be out of date.
    guard let upload = try? await PartUpload(recordedAt: key, nil, s3.values.files, s3.values.hosts),
      isExpired(upload.changedAt, current.value),
      (try? await upload.end()) == true, upload.record.phase != .complete
    else { return }
    count(upload.record.key)
  }

  private func count(_ key: Key) {
    metrics.countExpiredUpload()
    logger.info("an unfinished upload is given up (UploadExpiry=)", metadata: ["key": "\(key)"])
  }

  /// Gives up what has such a name and lies here for longer than allowed. What cannot be done now is tried again.
  private func forEachExpired(_ prefix: [UInt8], _ cluster: Cluster, _ giveUp: ([UInt8]) async -> Void) async {
    await s3.values.files.forEachOwn(below: prefix) { value in
      if isExpired(value.modifiedAt, cluster) { await giveUp(value.key) }
    }
  }

  private func isExpired(_ date: HTTPDate, _ cluster: Cluster) -> Bool {
    .seconds(HTTPDate.now.secondsSince1970 - date.secondsSince1970) > cluster.configuration.s3.uploadExpiry
  }
}
