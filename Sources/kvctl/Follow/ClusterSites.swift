import KVCore
import KVDialect
import KVFollow
import KVHTTP
import KVLinux
import KVS3

/// Access to the source store and to this cluster for the import logic of KVFollow, over the connections of one task.
struct ClusterSites: SlotSites {
  var context: ImportContext
  let connections: ConnectionCache
  let report: BulkReport
  let tally: SharedTally

  var sourceName: String { context.source.address.address.description }

  func expiredBeforeMilliseconds(_ key: [UInt8]) -> Int64? { context.expiredBeforeMilliseconds(key) }

  func policy(for key: [UInt8]) -> SitePolicy? {
    guard var policy = context.policy else { return nil }
    policy.keepSeconds = max(policy.keepSeconds, context.rules?.keepSeconds(of: key) ?? 0)
    // A mass deletion may be detected in the middle of a pass.
    if context.deletionGuard?.isHolding == true { policy.isRemovalPaused = true }
    return policy
  }

  var nowMilliseconds: Int64 { Moment.now.milliseconds }

  var listsVersions: Bool { context.listing.listsVersions }

  func missingSince(_ versions: [VersionName], of key: [UInt8]) -> [Int64] {
    let now = nowMilliseconds
    return context.missingVersions?.missingSince(versions, of: key, atMilliseconds: now) ?? versions.map { _ in now }
  }

  func confirmSourceIdentity() async throws(CommandError) {
    guard let accepted = context.acceptedSite else { return }
    do throws(CommandError) { try await context.checkSourceContinues(accepted, connections) } catch {
      if error.cause == .sourceReplaced { report.end(with: error) }
      throw error
    }
  }

  func sourceSlots(_ request: SlotsRequest) async throws(CommandError) -> SlotsResponse {
    guard let answer = try await context.source.slots(request, of: context.listing, connections) else {
      throw CommandError(.unreachable, "SLOTS \(context.name): \(context.source.address) tells no digests any more")
    }
    return countingListedVersions(answer)
  }

  func targetSlots(_ request: SlotsRequest) async throws(CommandError) -> SlotsResponse {
    countingListedVersions(try await TargetBucket(context: context).slots(request, connections))
  }

  private func countingListedVersions(_ answer: SlotsResponse) -> SlotsResponse {
    tally.update { $0.listedCount += answer.listings.joined().reduce(0) { $0 + ($1.versions?.count ?? 1) } }
    return answer
  }

  func targetHistory(of key: [UInt8]) async throws(CommandError) -> [TargetVersion] {
    let request = VersionListRequest(prefix: key, listsExactKeyOnly: true)
    return try await VersionListing([request], context.nodes, connections: connections).reader.readVersions(key)
  }

  func sourceHistory(of key: [UInt8]) async throws(CommandError) -> [SourceVersion] {
    try await SourceKey(key: key, context: context, connections: connections).history()
  }

  func sourceCurrent(of key: [UInt8]) async throws(CommandError) -> SourceVersion? {
    try await SourceKey(key: key, context: context, connections: connections).current()
  }

  /// Returns whether the source confirms that it has no such key. Uses GET, because a HEAD response cannot distinguish
  /// a missing key from a missing bucket or a proxy's own 404.
  func sourceLacks(_ key: [UInt8]) async throws(CommandError) -> Bool {
    let (source, subject) = (context.source, "GET \(PrintableText.escape(key))")
    return try await source.retrying { () async throws(CommandError) in
      let (connection, answer) = try await source.begin("GET", HTTPTarget(s3: key), [:], connections, subject: subject)
      if answer.status == 200 { return false }
      let reply = try await source.finish(answer, to: "GET", over: connection, connections)
      // kvnode, like S3, rejects an absent key that has a C1 control character.
      if reply.code == "InvalidURI", S3ObjectKey.hasC1Control(key) { return true }
      guard answer.status == 404, reply.code == "NoSuchKey" else { throw source.failure(reply, subject) }
      return !context.listing.listsVersions || answer.fields["x-amz-delete-marker"] != "true"
    }
  }

  func importMark(of key: [UInt8]) async throws(CommandError) -> ImportMark? {
    try await head(of: try Self.key(key), nil).flatMap { try? ValueFields($0) }?.importMark
  }

  /// Returns the header fields of a version in this cluster, or nil if the version no longer exists.
  func head(of key: Key, _ version: VersionName?) async throws(CommandError) -> HTTPFields? {
    try await connections.withConnection(context.nodes.candidates(for: key), subject: "HEAD \(key)") {
      connection async throws(CommandError) in
      let answer = try await connection.sendRequest(.readRequest(.head, key, version))
      guard answer.status == 200 || answer.status == 404 else {
        throw try await connection.failure(answer, method: "HEAD")
      }
      return answer.status == 200 ? answer.fields : nil
    }
  }

  func copy(_ version: SourceVersion, over present: ExpectedKeyState) async throws(CommandError) -> CopyResult {
    if let reason = context.refusals.reason(for: version) { return .refused(reason: reason) }
    if let full = tally.value.outOfSpace, version.fingerprint.byteCount >= full.byteCount { throw full.error }
    let wanted: SourceDownload.Wanted = context.policy != nil && version.id == nil ? .latest : .listed
    do throws(CommandError) {
      return CopyResult(try await objectCopy(of: version, wanted)?.run(over: present))
    } catch {
      guard error.cause == .versionRefused else { throw error }
      context.refusals.record(error.line.reason, for: version)
      return .refused(reason: error.line.reason)
    }
  }

  func refusal(of version: SourceVersion) async throws(CommandError) -> String? {
    if context.refusals.hasVerdict(for: version) { return context.refusals.reason(for: version) }
    var reason: String?
    do throws(CommandError) { try await objectCopy(of: version, .listed)?.checkIsPossible() } catch {
      guard error.cause == .versionRefused else { throw error }
      reason = error.line.reason
    }
    context.refusals.record(reason, for: version)
    return reason
  }

  /// Opens the download of a version. Returns nil if the source no longer has it.
  private func objectCopy(of version: SourceVersion, _ wanted: SourceDownload.Wanted) async throws(CommandError)
    -> ObjectCopy?
  {
    guard let download = try await SourceDownload(version, context.source, connections, wanted) else { return nil }
    return ObjectCopy(key: try Self.key(version.key), download: download, sites: self)
  }

  func delete(as marker: SourceVersion, over present: ExpectedKeyState) async throws(CommandError) -> ExpectedKeyState?
  {
    let key = try Self.key(marker.key)
    if marker.id == nil { try context.deletionAllowance?.take() }
    try context.deletionGuard?.recordDeletion()
    let head = HTTPRequestHead(
      method: "DELETE", target: HTTPTarget(key: key.bytes), fields: fields(of: marker, over: present))
    let (connection, answer) = try await connections.sendRequest(
      context.nodes.candidates(for: key), subject: "DEL \(key)", head)
    guard try await wasApplied(answer, "DELETE", over: connection) else { return nil }
    tally.update { if marker.id == nil { $0.deletedCount += 1 } else { $0.copied.add(marker.fingerprint) } }
    return ExpectedKeyState(after: answer.fields, nil)
  }

  func amend(_ target: TargetVersion, like source: SourceVersion) async throws(CommandError) {
    try await VersionCheck(source: source, target: target, sites: self).amend()
  }

  func remove(_ version: TargetVersion) async throws(CommandError) {
    let key = try Self.key(version.key)
    var head = VersionRequest.remove(key, version.name).head
    head.fields = .followerIdentification
    try await connections.withConnection(context.nodes.candidates(for: key), subject: "DEL \(key)") {
      connection async throws(CommandError) in
      let answer = try await connection.sendRequest(head)
      guard answer.status == 204 || answer.status == 404 else {
        throw try await connection.failure(answer, method: "DELETE")
      }
      _ = try await connection.receiveText(answer, method: "DELETE", bytesMax: PeerProtocol.errorTextBytesMax)
    }
    // The key's last version is gone, so no listing will visit the key again. Drop its record of missing versions.
    if version.isCurrent { _ = missingSince([], of: version.key) }
    tally.update { $0.removedCount += 1 }
  }

  /// Reads the response to a write. Returns false if the write's precondition failed.
  func wasApplied(_ answer: HTTPResponseHead, _ method: String, byteCount: Int = 0, over connection: NodeConnection)
    async throws(CommandError)
    -> Bool
  {
    guard (200...299).contains(answer.status) || answer.status == 412 else {
      let error = try await connection.failure(answer, method: method)
      if answer.status == 507, context.policy != nil {
        // A follower continues the pass, because smaller values may fit and its removals free space.
        tally.update { $0.outOfSpace = (error, min(byteCount, $0.outOfSpace?.byteCount ?? .max)) }
      } else if [401, 403, 409, 507].contains(answer.status) {
        // The access key is revoked, the rule removed, or the disks are full, so all other keys would fail too.
        report.end(with: error)
      }
      // These are worth a retry: a failing disk is taken out of service (500), and a host abandons a body that stalled
      // (408).
      throw [408, 500].contains(answer.status) ? CommandError(.unreachable, error.message) : error
    }
    _ = try await connection.receiveText(answer, method: method, bytesMax: PeerProtocol.errorTextBytesMax)
    // After a refusal the node may still wait for the body.
    if answer.status != 412 { connections.returnForReuse(connection) }
    return answer.status != 412
  }

  static func key(_ bytes: [UInt8]) throws(CommandError) -> Key {
    do throws(KeyError) { return try Key(bytes) } catch {
      throw CommandError(.failure, "PUT \(PrintableText.escape(bytes)): \(error)")
    }
  }
}

extension VersionListing {
  /// A reader that returns this listing's versions key by key, in the form that a follower compares.
  var reader: VersionListReader<TargetVersion, CommandError> {
    VersionListReader { () async throws(CommandError) in try await self.next()?.map(TargetVersion.init) }
  }
}

extension TargetVersion {
  init(_ listed: KeyVersion) {
    let tag = listed.isMarker ? nil : listed.s3Tag ?? listed.entityTag?.description ?? ""
    self.init(
      key: listed.key.bytes, name: listed.name,
      Fingerprint(storedAtMilliseconds: listed.time.milliseconds, byteCount: listed.byteCount, entityTag: tag),
      isCurrent: listed.isCurrent)
    (checksum, isDamaged, isUndecided) = (listed.entityTag?.checksum, listed.isDamaged, listed.isUndecided)
    (replacedAtMilliseconds, lock.hasLegalHold) = (listed.replacedAt?.milliseconds, listed.hasLegalHold)
    lock.retention = listed.lockedUntil.map {
      VersionLock.Retention(listed.lock == "compliance" ? .compliance : .governance, untilMilliseconds: $0.milliseconds)
    }
    writer = listed.writer.flatMap { VersionWriter(digits: ArraySlice($0.utf8)) }
  }
}
