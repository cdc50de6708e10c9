import KVCore
import KVFollow
import KVHTTP
import KVLinux
import KVS3

/// Compares the properties of a version that listings do not show: its bytes, metadata, tags and lock. Tags and locks
/// can change at the source without a new version, so such changes are copied. A lock is only ever extended.
struct VersionCheck {
  let source: SourceVersion
  let target: TargetVersion
  let sites: ClusterSites

  /// Reads the version from the source again and copies changed tags and locks. Throws if the bytes or the metadata
  /// differ.
  func verify() async throws(CommandError) {
    guard let download = try await SourceDownload(source, sites.context.source, sites.connections),
      case let checksum = try await checksum(of: download), let hasMetadata = try await amend(like: download)
    else { return sites.tally.update { $0.changedDuringVerificationCount += 1 } }
    guard checksum != target.checksum || !hasMetadata else { return }
    let what = checksum == target.checksum ? "metadata" : "bytes"
    throw CommandError(
      .checksumMismatch, "\(source.subject): its \(what) here and at the source differ; find out which are right")
  }

  /// Copies changed tags and locks. The bytes are read only if the source has stored the same bytes with different
  /// metadata within one second. If either store has lost the version meanwhile, a digest has changed and the key will
  /// be checked again.
  func amend() async throws(CommandError) {
    guard let download = try await SourceDownload(source, sites.context.source, sites.connections, .headers),
      try await amend(like: download) == false, source.isCurrent, target.isCurrent,
      let present = ExpectedKeyState(target)
    else { return }
    _ = try await sites.copy(source, over: present)
  }

  /// Returns whether the metadata match, and copies changed tags and locks only if they do. Returns nil if either
  /// version no longer exists.
  private func amend(like download: SourceDownload) async throws(CommandError) -> Bool? {
    let key = try ClusterSites.key(source.key)
    guard let tags = try await download.tags(), let head = try await sites.head(of: key, target.name),
      let kept = try? ValueFields(head)
    else { return nil }
    guard (try? ValueFields(S3Answer.storedFields(of: download.fields))).map(Self.metadata) == Self.metadata(kept)
    else {
      return false
    }
    // Tags that the access key may not read are indistinguishable from no tags.
    let hasOtherTags = S3Properties(kept).tags != tags.tags && !(tags.tags.isEmpty && sites.context.source.skipsDenied)
    let documents = lockChanges(from: VersionRecord(head)?.lock ?? VersionLock(), to: try download.lock(), of: key)
    for (name, document) in documents + (hasOtherTags ? [("tagging", tags.document)] : []) {
      try await put(document, as: name, of: key)
    }
    if hasOtherTags || !documents.isEmpty { sites.tally.update { $0.amendedCount += 1 } }
    return true
  }

  /// Returns the S3 documents that make a lock as strict as the source's, each with the name of its query parameter.
  private func lockChanges(from present: VersionLock, to wanted: VersionLock, of key: Key) -> [(String, [UInt8])] {
    if present.hasLegalHold, !wanted.hasLegalHold {
      sites.report.printMessage("\(key): its legal hold stays, although the source shows none")
    }
    return wanted.parts(stricterThan: present, at: sites.nowMilliseconds).compactMap { part in
      (try? wanted.document(of: part)).map { (part.rawValue, $0) }
    }
  }

  private func checksum(of download: SourceDownload) async throws(CommandError) -> ValueChecksum {
    let checksum = Checksum()
    while !download.isComplete {
      let piece = try await download.next()
      piece.withBytes { checksum.update($0) }
      await sites.context.rate.wait(for: piece.count)
      sites.report.addTransferredBytes(piece.count)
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
    var fields = HTTPFields.followerIdentification
    // Without this field, a governance retention cannot be changed to compliance.
    if name == S3LockPart.retention.rawValue { fields.append("x-amz-bypass-governance-retention", "true") }
    _ = try await BucketClient(nodes: sites.context.nodes).sendRequest(
      "PUT", HTTPTarget(s3: key.bytes, query), fields, document, subject: "PUT \(key)")
  }
}
