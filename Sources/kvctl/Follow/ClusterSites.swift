import KVCore
import KVDialect
import KVFollow
import KVHTTP
import KVLinux
import KVS3

/// What all the work on one prefix has in common.
struct ImportOrder: Sendable {
  /// All keys that are to be imported. Whether they have versions is found out first.
  var listing: SourceListRequest
  var source: SourceStore
  let nodes: Nodes
  let rate: RateLimit
  let taskCount: Int
  /// Whether ETags that look like digests are taken for such.
  let verifiesTags: Bool
  let showsProgress: Bool

  /// This cluster's, before the import.
  var rules: KeepRules?

  /// With the bucket.
  var prefix: [UInt8] { Array("\(listing.bucket)/".utf8) + listing.prefix }
  var name: String { PrintableText.escape(prefix) }

  func expiredBeforeMilliseconds(_ key: [UInt8]) -> Int64? {
    guard let rules, let seconds = rules.lifecycleSeconds.filter({ key.starts(with: $0.key) }).values.min() else {
      return nil
    }
    return rules.now.earlier(bySeconds: seconds).milliseconds
  }
}

/// The source and this cluster, over the connections of one task.
struct ClusterSites: Sites {
  var order: ImportOrder
  let connections: ConnectionCache
  let report: ManyReport
  let tally: SharedTally

  var sourceName: String { order.source.address.address.description }

  func expiredBeforeMilliseconds(_ key: [UInt8]) -> Int64? { order.expiredBeforeMilliseconds(key) }

  func targetHistory(of key: [UInt8]) async throws(CommandError) -> [TargetVersion] {
    let request = VersionListRequest(prefix: key, isOfOneKey: true)
    return try await VersionListing([request], order.nodes, connections: connections).reader.take(key)
  }

  func sourceHistory(of key: [UInt8]) async throws(CommandError) -> [SourceVersion] {
    let (bucket, isOfVersions) = (order.listing.bucket, order.listing.isOfVersions)
    var request = SourceListRequest(
      bucket: bucket, prefix: Array(key.dropFirst(bucket.utf8.count + 1)), isOfVersions: isOfVersions)
    // Longer keys follow, and are not wanted.
    request.limit = isOfVersions ? 200 : 1
    return try await HistoryReader(nextPage: SourceListing(request, order.source, connections).next).take(key)
  }

  /// By GET, since a HEAD cannot tell a missing key from a missing bucket or a proxy's own 404.
  func sourceLacks(_ key: [UInt8]) async throws(CommandError) -> Bool {
    let (source, subject) = (order.source, "GET \(PrintableText.escape(key))")
    return try await source.retrying { () async throws(CommandError) in
      let (connection, answer) = try await source.begin("GET", HTTPTarget(s3: key), [:], connections, subject: subject)
      if answer.status == 200 { return false }
      let reply = try await source.finish(answer, to: "GET", over: connection, connections)
      guard answer.status == 404, reply.code == "NoSuchKey" else { throw source.failure(reply, subject) }
      return !order.listing.isOfVersions || answer.fields["x-amz-delete-marker"] != "true"
    }
  }

  func importMark(of key: [UInt8]) async throws(CommandError) -> ImportMark? {
    try await head(of: try Self.key(key), nil).flatMap { try? ValueFields($0) }?.importMark
  }

  /// The fields of a version here; nil if it is gone.
  func head(of key: Key, _ version: VersionName?) async throws(CommandError) -> HTTPFields? {
    try await connections.with(order.nodes.candidates(for: key), subject: "HEAD \(key)") {
      connection async throws(CommandError) in
      let answer = try await connection.ask(.reading(.head, key, version))
      guard answer.status == 200 || answer.status == 404 else {
        throw try await connection.failure(answer, method: "HEAD")
      }
      return answer.status == 200 ? answer.fields : nil
    }
  }

  func copy(_ version: SourceVersion, over present: Expectation) async throws(CommandError) -> Expectation? {
    guard let download = try await SourceDownload(version, order.source, connections) else { return nil }
    return try await ObjectCopy(key: try Self.key(version.key), download: download, sites: self).run(over: present)
  }

  func delete(_ key: [UInt8], as original: Original?, over present: Expectation) async throws(CommandError)
    -> Expectation?
  {
    let (key, now) = (try Self.key(key), Original(storedAtMilliseconds: Instant.wallNanoseconds / 1_000_000))
    let head = HTTPRequestHead(
      method: "DELETE", target: HTTPTarget(key: key.bytes), fields: fields(of: original ?? now, over: present))
    let (connection, answer) = try await connections.ask(order.nodes.candidates(for: key), subject: "DEL \(key)", head)
    guard try await isMade(answer, "DELETE", over: connection) else { return nil }
    tally.update {
      if original == nil { $0.deletedCount += 1 } else { $0.copied.add(Fingerprint(storedAtMilliseconds: 0)) }
    }
    return Expectation(after: answer.fields, nil)
  }

  /// Reads the answer to a write. False if its condition does not hold.
  func isMade(_ answer: HTTPResponseHead, _ method: String, over connection: NodeConnection) async throws(CommandError)
    -> Bool
  {
    guard (200...299).contains(answer.status) || answer.status == 412 else {
      let error = try await connection.failure(answer, method: method)
      // The access key is revoked, the rule removed, or the disks are full: no other key would fare better.
      if [401, 403, 409, 507].contains(answer.status) { report.end(with: error) }
      // A disk that fails is taken out of service, and a host gives up a body for which it has waited too long.
      throw [408, 500].contains(answer.status) ? CommandError(.unreachable, error.message) : error
    }
    _ = try await connection.receiveText(answer, method: method, bytesMax: PeerProtocol.errorTextBytesMax)
    // After a refusal the node may still wait for the body.
    if answer.status != 412 { connections.giveBack(connection) }
    return answer.status != 412
  }

  static func key(_ bytes: [UInt8]) throws(CommandError) -> Key {
    do throws(KeyError) { return try Key(bytes) } catch {
      throw CommandError(.failure, "PUT \(PrintableText.escape(bytes)): \(error)")
    }
  }
}

extension VersionListing {
  /// The same listing for a follower.
  var reader: HistoryReader<TargetVersion, CommandError> {
    HistoryReader { () async throws(CommandError) in try await self.next()?.map(TargetVersion.init) }
  }
}

extension TargetVersion {
  init(_ listed: KeyVersion) {
    let tag = listed.isMarker ? nil : listed.s3Tag ?? listed.entityTag?.description ?? ""
    self.init(
      key: listed.key.bytes, name: listed.name,
      Fingerprint(storedAtMilliseconds: listed.time.milliseconds, byteCount: listed.byteCount, entityTag: tag),
      isCurrent: listed.isCurrent)
    (checksum, isReadable) = (listed.entityTag?.checksum, !listed.isDamaged && !listed.isUndecided)
    writer = listed.writer.flatMap { VersionWriter(digits: ArraySlice($0.utf8)) }
  }
}
