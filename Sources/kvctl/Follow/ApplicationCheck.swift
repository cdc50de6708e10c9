import KVCore
import KVFollow
import KVHTTP

/// The last step of an import, which asks this cluster for every imported value as an application would: through S3. A
/// listing alone does not show that a value can be read.
struct ApplicationCheck: Sendable {
  let context: ImportContext

  /// Throws if S3 does not serve a current value with the size and the ETag that the listing shows.
  func run() async throws(CommandError) {
    let report = BulkReport()
    let pool = WorkerPool(
      nodes: context.nodes, taskCount: context.taskCount, report: report, showsProgress: context.showsProgress)
    await pool.run("CHECK \(context.name)") { queue async throws(CommandError) in
      let request = VersionListRequest(prefix: context.prefix)
      let listing = VersionListing([request], context.nodes, retries: context.source.retries)
      while !report.hasEnded, !report.isStopped, let page = try await listing.next() {
        for version in page.map(TargetVersion.init) where version.isCurrent && !version.fingerprint.isMarker {
          // The import has named such a key already, unless a client has written it.
          if context.obstacle(inName: version.key) == nil { await queue.add(version) }
        }
      }
    } work: { version, connections async throws(CommandError) in
      guard !report.hasEnded, !report.isStopped else { return }
      do throws(CommandError) {
        try await context.source.retries.run { () async throws(CommandError) in try await check(version, connections) }
        report.add(.unchanged)
      } catch {
        if error.status == .unreachable { return report.end(with: error) }
        guard error.cause == .readingDenied else { throw error }
        // An import needs no permission to read, so this is no failure.
        if report.stop() { report.warn("\(context.name): not checked through S3, as the access key may not read here") }
      }
    }
    let counts = report.counts
    if let obstacle = counts.fatalFailure { throw obstacle }
    guard counts.failed > 0 else { return }
    throw CommandError(.failure, "FOLLOW \(context.name): S3 does not serve \(Counted(counts.failed, "key")) here")
  }

  private func check(_ version: TargetVersion, _ connections: ConnectionCache) async throws(CommandError) {
    let key = try ClusterSites.key(version.key)
    let head = HTTPRequestHead(method: "HEAD", target: HTTPTarget(s3: version.key), fields: BucketClient.s3Fields)
    let answer = try await connections.withConnection(context.nodes.candidates(for: key), subject: "HEAD \(key)") {
      connection async throws(CommandError) in try await connection.sendRequest(head)
    }
    let (tag, length) = (SourcePage.entityTag(in: answer.fields["ETag"]), answer.fields["Content-Length"])
    if answer.status == 200, tag == version.fingerprint.entityTag, length == "\(version.fingerprint.byteCount)" {
      return
    }
    if answer.status == 403 { throw CommandError(.failure, "HEAD \(key): access is denied", cause: .readingDenied) }
    // An import that has nothing to copy does not keep clients from writing.
    let request = VersionListRequest(prefix: version.key, listsExactKeyOnly: true)
    let now = try await VersionListing([request], context.nodes, connections: connections).reader.readVersions(
      key.bytes)
    guard now.first(where: \.isCurrent)?.fingerprint == version.fingerprint else { return }
    let reason = answer.status == 200 ? "another size or ETag than is listed" : "\(answer.status)"
    throw CommandError(httpStatus: answer.status, "HEAD \(key): S3 answers with \(reason)")
  }
}
