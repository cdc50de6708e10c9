import KVCluster
import KVCore
import KVHTTP
import KVLinux
import KVReplica
import KVS3
import Logging

/// A worker that frees the space that uploads of all kinds leave on this host. It aborts uploads that have expired or
/// whose request has ended, removes parts that no client can use, and removes the parts of replaced values after
/// `PartRetention=`. Failed work is retried later.
struct UploadCollector: Worker {
  private static let recordPause = Duration.seconds(15)
  private static let partPauseMax = Duration.seconds(300)
  /// The maximum number of leases that are tracked at a time. Each lease belongs to a connection.
  private static let leasesMax = 100_000

  /// The reason why an upload is aborted.
  private enum Cause { case expiry, rule, endedRequest }

  /// An abort that may have to wait for an attempt to complete the upload.
  private struct PendingAbort {
    let cause: Cause
    var progress = Completion.Abort()
  }

  private let survey: UploadSurvey
  private let exchange: SettingsExchange
  private let layoutStatus: LayoutStatus
  private let metrics: Metrics
  private let logger: Logger
  private var unneeded = UnneededParts()
  /// For each leased record, its last renewal and the time since which it has been unchanged. The monotonic clock is
  /// used, so other hosts' wall clocks do not matter.
  private var leases: [Key: (renewedAt: HTTPDate, since: Instant)] = [:]
  /// The aborts that the next sweep continues, by the keys of their records.
  private var aborts: [Key: PendingAbort] = [:]
  private var partsSweptAt: Instant?

  init(values: LargeValues, exchange: SettingsExchange, layoutStatus: LayoutStatus, metrics: Metrics, logger: Logger) {
    (self.exchange, self.layoutStatus) = (exchange, layoutStatus)
    (survey, self.metrics, self.logger) = (UploadSurvey(values: values, isLocalOnly: true), metrics, logger)
  }

  var pace: Duration { min(partPause, Self.recordPause) }

  private var values: LargeValues { survey.values }
  private var configuration: Configuration { values.current.value.configuration }
  private var partPause: Duration { min(max(configuration.cluster.partRetention / 24, .seconds(1)), Self.partPauseMax) }

  private var longestRuleUploadLifetime: Duration {
    .seconds(exchange.copy.current.value.settings.rules.compactMap { $0.expiry?.uploadSeconds }.max() ?? 0)
  }

  mutating func step() async {
    // After a restore, a majority may have an older state than the latest backup.
    guard !layoutStatus.needsComparison else { return }
    await sweepRecords()
    if let partsSweptAt, Instant.now.since(partsSweptAt) < partPause { return }
    partsSweptAt = .now
    await DeletedBuckets(values: values.singleFiles).sweep()
    unneeded.beginSweep()
    var keptBytes = 0
    let survey = survey
    let isWhole: Void? = try? await survey.forEachGroup { group in
      keptBytes += group.parts.reduce(0) { $0 + ($1.use == .kept ? $1.listed.byteCount : 0) }
      await sweep(group)
    }
    if isWhole != nil { values.singleFiles.local.store.usage.oldPartBytes.store(keptBytes, ordering: .relaxed) }
  }

  private mutating func sweepRecords() async {
    let (watched, pending, singleFiles) = (leases, aborts, values.singleFiles)
    (leases, aborts) = ([:], [:])
    for prefix in [S3UploadName.recordsPrefix, S3UploadName.allPartsPrefix] {
      try? await singleFiles.forEach(below: prefix, isOwnOnly: true) { value in
        let name = S3UploadName(parsing: value.key)
        let address = name?.address
        guard let key = try? Key(value.key), address != nil || UploadRecord.isStored(under: key) else { return }
        // The Content-Type of a multipart upload is chosen by the client, so it cannot indicate a lease.
        let isAbandoned = address == nil && hasLapsed(value, key, watched[key])
        let hasBegunCompletion = name != nil && value.byteCount > 0
        // A node may have created the object, and been killed before it removed the record.
        if hasBegunCompletion, let name, await values.holdsObject(of: name) { _ = try? await singleFiles.delete(key) }
        let cause = abortCause(value, name, isAbandoned: isAbandoned)
        // The listed copy may be stale, so the record is read again.
        guard cause != nil || hasBegunCompletion || pending[key] != nil,
          let upload = try? await PartUpload(recordedAt: key, address, singleFiles, values.hosts)
        else { return }
        if upload.record.attempts.isAborting {
          await advance(pending[key] ?? PendingAbort(cause: .endedRequest), of: upload)
        } else if let cause, upload.changedAt == value.modifiedAt {
          await advance(pending[key] ?? PendingAbort(cause: cause), of: upload)
        }
      }
    }
  }

  private func abortCause(_ record: ListedValue, _ name: S3UploadName?, isAbandoned: Bool) -> Cause? {
    if isExpired(record.modifiedAt), name.map(mayHaveRule) != true { return .expiry }
    if isAbandoned { return .endedRequest }
    return name.map(isAbortedByRule) == true ? .rule : nil
  }

  private mutating func hasLapsed(
    _ record: ListedValue, _ key: Key, _ watched: (renewedAt: HTTPDate, since: Instant)?
  ) -> Bool {
    guard record.contentType == UploadRecord.leaseType, leases.count < Self.leasesMax else { return false }
    let since = watched.flatMap { $0.renewedAt == record.modifiedAt ? $0.since : nil } ?? .now
    leases[key] = (record.modifiedAt, since)
    return Instant.now.since(since) >= UploadLease.duration
  }

  /// Returns whether a rule may apply to the upload. A rule overrides `UploadExpiry=`, even if it allows more time.
  private func mayHaveRule(_ name: S3UploadName) -> Bool {
    exchange.copy.isUnknown || exchange.copy.current.value.settings.uploadLifetimeSeconds(of: name.object) != nil
  }

  private func isAbortedByRule(_ name: S3UploadName) -> Bool {
    guard exchange.allowsExpiry, let begunAt = name.begunAt, let now = exchange.clusterTimeLowerBound else {
      return false
    }
    return exchange.copy.current.value.settings.abortsUpload(of: name.object, begunAt: begunAt, at: now)
  }

  private mutating func advance(_ pending: PendingAbort, of upload: PartUpload) async {
    var (pending, upload) = (pending, upload)
    guard let mayEnd = try? await values.advance(&pending.progress, of: &upload) else { return }
    guard mayEnd else {
      if aborts.count < Self.leasesMax { aborts[upload.address.recordKey] = pending }
      return
    }
    let (key, hasExpired) = (upload.record.key, pending.cause == .expiry)
    guard (try? await values.abort(upload)) == true else { return }
    guard pending.cause != .endedRequest else {
      return logger.info("an upload in parts is given up, as its request has ended", metadata: ["key": "\(key)"])
    }
    metrics.countExpiredUpload()
    logger.info(
      "an unfinished upload is given up (\(hasExpired ? "UploadExpiry=" : "a rule"))", metadata: ["key": "\(key)"])
  }

  private mutating func sweep(_ group: UploadSurvey.Group) async {
    let retention = configuration.cluster.partRetention
    var removedCount = 0
    for (key, listed, use) in group.parts {
      let isDue =
        switch use {
        case .none: true
        case .retained: PartName(key: key.bytes).map { unneeded.isDue($0, at: .now, after: retention) } ?? false
        // An S3 upload is older than its parts, so it has expired too, whichever rule applies to its key.
        case .unfinished:
          group.key == nil && isExpired(listed.modifiedAt) && listed.modifiedAt.age > longestRuleUploadLifetime
        case .needed, .kept: false
        }
      if isDue, (try? await values.singleFiles.delete(key)) == true { removedCount += 1 }
    }
    guard removedCount > 0, let key = group.key else { return }
    logger.info("removed \(Counted(removedCount, "part")) that no value needs", metadata: ["key": "\(key)"])
  }

  private func isExpired(_ date: HTTPDate) -> Bool {
    date.age > configuration.s3.uploadExpiry && !exchange.copy.isExpiryPaused
  }
}
