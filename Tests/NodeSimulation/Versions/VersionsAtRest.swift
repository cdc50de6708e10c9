import KVCore
import KVLinux
import SimulationSupport

/// A version as the files have it.
struct StoredVersion: Equatable {
  let key: String
  let id: String
  /// Nil for a marker.
  let entityTag: String?
  let isCurrent: Bool
}

/// How keys get versions, and what must hold for them at rest.
extension NodeWorld {
  static let versioning = "<VersioningConfiguration><Status>Enabled</Status></VersioningConfiguration>"

  /// Stores the values from before, and then sets the rules.
  func beginVersions() async throws {
    let bucket = VersionedKey.bucket
    try await insistOnS3(bucket)
    for key in versions.keys {
      if let value = key.firstValue { try await insist("PUT", key.name, Values.bytes(of: value), at: hosts[0]) }
    }
    try await insist("PUT", "?rules&prefix=\(VersionedKey.keptPrefix)&keep=30d", at: hosts[0])
    try await insistOnS3("\(bucket)?versioning", Self.versioning)
    try await insistOnS3(
      "\(bucket)?object-lock",
      "<ObjectLockConfiguration><ObjectLockEnabled>Enabled</ObjectLockEnabled></ObjectLockConfiguration>")
  }

  func insistOnS3(_ target: String, _ document: String = "") async throws {
    try await eventually(pauseSeconds: 1) {
      let reply = await client.putS3(target, document, to: administrator.members[0].index)
      guard reply.status == 200 || reply.element("Code") == "BucketAlreadyOwnedByYou" else {
        throw Unsettled("PUT \(target) keeps failing")
      }
    }
  }

  /// Takes the files of keys with versions out of `others`, with their parts, and returns the versions in the order of a listing.
  func takeVersions(from others: inout [Key: StoredFile.Content]) throws -> [StoredVersion] {
    guard setting.has(.versions) else { return [] }
    let all = others
    guard others.removeValue(forKey: try Self.recordKey(ofBucket: VersionedKey.bucket)) != nil else {
      throw Unsettled("the bucket with versions is lost")
    }
    var found: [StoredVersion] = []
    for (stored, content) in all {
      let key = stored.clientKeyAndVersion?.key ?? stored
      guard let name = versions.keys.first(where: { $0.name.utf8.elementsEqual(key.bytes) })?.name else { continue }
      let parts = content.parts?.map(\.name.key)
      for used in [stored] + (parts ?? []) { others[used] = nil }
      guard stored == key || stored.clientKeyAndVersion?.number == content.record?.number else {
        throw Violation("the file of an old version has the record of another")
      }
      // The current version may have been kept already.
      guard stored == key || content.record?.number != all[key]?.record?.number else { continue }
      let joined = try parts?.flatMap { part in
        guard let bytes = all[part]?.bytes else { throw Violation("a version has lost a part") }
        return bytes
      }
      let tag = content.record?.isMarker == true ? nil : Values.checksum(of: joined ?? content.bytes).entityTag
      let id = content.record?.number.description ?? VersionChecker.unnumbered
      found.append(StoredVersion(key: name, id: id, entityTag: tag, isCurrent: stored == key))
    }
    return found.sorted { ($0.key, $0.id) < ($1.key, $1.id) }
  }

  static func partsOfOldVersions(in contents: [Key: StoredFile.Content]) -> Set<Key> {
    let parts = { (areOld: Bool) in
      Set(contents.filter { $0.key.isOldVersion == areOld }.flatMap { $0.value.parts?.map(\.name.key) ?? [] })
    }
    return parts(true).subtracting(parts(false))
  }

  func compareOldVersions(of host: SimulatedHost, _ status: NodeStatus, with files: [StoredFile], _ oldParts: Set<Key>)
    throws
  {
    let files = files.filter { !$0.isCurrentMarker && ($0.key.isOldVersion || oldParts.contains($0.key)) }
    let (count, byteCount) = (
      files.count(where: \.key.isOldVersion), files.reduce(0) { $0 + ($1.content?.bytes.count ?? 0) }
    )
    guard status.oldVersions == count, status.oldVersionBytes == byteCount else {
      let counted = "\(status.oldVersions) old versions of \(status.oldVersionBytes) bytes"
      throw Unsettled("\(host.name) counts \(counted), and has \(count) of \(byteCount)")
    }
  }

  func compareVersions(at host: SimulatedHost, with stored: [StoredVersion]) async throws {
    guard setting.has(.versions) else { return }
    let listed = try await client.versions(of: "", at: host.index)?.filter { !$0.key.hasPrefix("\(Keys.bucket)/") }
    let shown = listed?.map { StoredVersion(key: $0.key, id: $0.id, entityTag: $0.entityTag, isCurrent: $0.isCurrent) }
    guard shown == stored else {
      throw Unsettled("a listing of versions at \(host.name) does not agree with the files")
    }
  }

  /// Ends the history of each key with a survey through that host, and judges it. Each version must be readable.
  func judgeVersions(at host: SimulatedHost) async throws {
    for key in versions.keys {
      let shown = try await eventually(pauseSeconds: 1) {
        guard let shown = try await client.versions(of: key.name, at: host.index) else {
          throw Unsettled("the versions of \(key.title) cannot be listed")
        }
        return shown
      }
      try versions.learn(shown, of: key)
      var all: [(id: String, details: VersionOperation.Details)] = []
      for version in shown.reversed() { all.append((version.id, try await details(of: version, key, at: host))) }
      await key.record(.survey(all, current: shown.first(where: \.isCurrent)?.id)) { $0.result = .done }
      try key.check()
      // Below a keep rule, the time starts again from the clock when the current version is removed.
      if key.isInBucket, !zip(shown, shown.dropFirst()).allSatisfy({ $0.time > $1.time }) {
        throw Violation("the times of \(key.title) do not rise")
      }
    }
  }

  private func details(of version: ShownVersion, _ key: VersionedKey, at host: SimulatedHost) async throws
    -> VersionOperation.Details
  {
    var details = version.details
    guard !version.isMarker else { return details }
    let (query, headers) =
      key.isInBucket ? (key.s3Query(version.id), [SimulatedClient.s3]) : ("version=\(version.id)", [])
    let reply = try await eventually(pauseSeconds: 1) {
      let reply = await client.send("GET", "\(key.name)?\(query)", headers, to: host.index)
      guard reply.status == 200 else { throw Unsettled("a version of \(key.title) cannot be read") }
      return reply
    }
    guard let value = Values.value(of: reply.body) else { throw Violation("a version of \(key.title) is damaged") }
    try key.learn(version.id, value: value)
    details.tagCount = reply.fields["x-amz-tagging-count"].flatMap { Int($0) } ?? 0
    return details
  }
}
