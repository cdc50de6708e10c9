import KVCore
import KVFollow
import KVHTTP
import KVLinux
import KVS3

/// Compares what no listing shows of a version: its bytes, metadata, tags and lock. Tags and locks can change at the source without a new
/// version, so they are brought here. A lock is only extended.
struct VersionCheck {
  let source: SourceVersion
  let target: TargetVersion
  let sites: ClusterSites

  func run() async throws(CommandError) {
    let key = try ClusterSites.key(source.key)
    guard let download = try await SourceDownload(source, sites.order.source, sites.connections),
      case let checksum = try await checksum(of: download), let tags = try await download.tags(),
      let head = try await sites.head(of: key, target.name), let kept = try? ValueFields(head)
    else { return sites.tally.update { $0.changingCount += 1 } }
    let wanted = try? ValueFields(S3Answer.kept(of: download.fields))
    guard checksum == target.checksum, wanted.map(Self.metadata) == Self.metadata(kept) else {
      let what = checksum == target.checksum ? "metadata" : "bytes"
      throw CommandError(
        .checksumMismatch, "\(source.subject): its \(what) here and at the source differ; find out which are right")
    }
    // Tags that the access key may not read look like none.
    let hasOtherTags = S3Properties(kept).tags != tags.tags && !(tags.tags.isEmpty && sites.order.source.skipsDenied)
    let documents = lockChanges(from: VersionRecord(head)?.lock ?? VersionLock(), to: try download.lock(), of: key)
    for (name, document) in documents + (hasOtherTags ? [("tagging", tags.document)] : []) {
      try await put(document, as: name, of: key)
    }
    if hasOtherTags || !documents.isEmpty { sites.tally.update { $0.amendedCount += 1 } }
  }

  /// The documents that make a lock as strict as the source's, with their names in queries.
  private func lockChanges(from present: VersionLock, to wanted: VersionLock, of key: Key) -> [(String, [UInt8])] {
    if present.hasLegalHold, !wanted.hasLegalHold {
      sites.report.tell("\(key): its legal hold stays, although the source shows none")
    }
    let (old, new) = (present.retention?.untilMilliseconds ?? 0, wanted.retention?.untilMilliseconds ?? 0)
    let isHardened = wanted.retention?.mode == .compliance && present.retention?.mode != .compliance
    let isStricter = new > Instant.wallNanoseconds / 1_000_000 && (new > old || new == old && isHardened)
    let parts: [(S3LockPart, Bool)] = [
      (.legalHold, wanted.hasLegalHold && !present.hasLegalHold), (.retention, isStricter),
    ]
    return parts.filter(\.1).compactMap { part, _ in (try? wanted.document(of: part)).map { (part.rawValue, $0) } }
  }

  private func checksum(of download: SourceDownload) async throws(CommandError) -> ValueChecksum {
    let checksum = Checksum()
    while !download.isComplete {
      let piece = try await download.next()
      piece.withBytes { checksum.update($0) }
      await sites.order.rate.wait(for: piece.count)
      sites.report.moved(piece.count)
    }
    return checksum.value
  }

  private static func metadata(_ fields: ValueFields) -> Set<String> {
    Set(
      fields.others.filter { $0.name != ValueFields.s3Name }.map { "\($0.name.lowercased()): \($0.value)" } + [
        fields.contentType ?? ""
      ])
  }

  private func put(_ document: [UInt8], as name: String, of key: Key) async throws(CommandError) {
    var query = [name: [UInt8]()]
    if source.id != nil { query["versionId"] = Array(target.name.description.utf8) }
    var fields: HTTPFields = [Original.field: "time=\(source.original.storedAtMilliseconds)"]
    // Without it, governance cannot become compliance.
    if name == S3LockPart.retention.rawValue { fields.append("x-amz-bypass-governance-retention", "true") }
    _ = try await BucketQuestion(nodes: sites.order.nodes).ask(
      "PUT", HTTPTarget(s3: key.bytes, query), fields, document, subject: "PUT \(key)")
  }
}
