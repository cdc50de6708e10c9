import KVCore
import KVFollow
import KVHTTP
import KVLinux

/// The way of a follower to the model of a source, and to the simulated cluster. Any request may fail.
struct SimulatedSites: SlotSites, Sendable {
  static let refusalReason = "InvalidObjectState"

  let source: ModelSource
  let client: SimulatedClient
  let drawHost: @Sendable () -> Int
  let sourceName = "minio:9000"
  /// Nil for an import.
  var policy: SitePolicy?
  var listsVersions = false
  var missing = MissingTimes()
  /// Nil for a follower that accepts any history of its source.
  var acceptedSite: SiteIdentity?

  var nowMilliseconds: Int64 { Instant.wallMilliseconds }

  func policy(for key: [UInt8]) -> SitePolicy? { policy }

  func missingSince(_ versions: [VersionName], of key: [UInt8]) -> [Int64] {
    missing.since(versions, of: key, atMilliseconds: nowMilliseconds)
  }

  func sourceSlots(_ request: SlotsRequest) async throws(Unsettled) -> SlotsResponse { source.slots(request) }

  func targetSlots(_ request: SlotsRequest) async throws(Unsettled) -> SlotsResponse {
    guard let answer = await client.slots(request, at: drawHost()) else {
      throw Unsettled("the slots cannot be listed")
    }
    return answer
  }

  func expiredBeforeMilliseconds(_ key: [UInt8]) -> Int64? { nil }

  func targetHistory(of key: [UInt8]) async throws(Unsettled) -> [TargetVersion] {
    guard let shown = try? await client.versions(of: Self.name(key), at: drawHost()) else {
      throw Unsettled("the versions of an imported key cannot be listed")
    }
    return shown.map(\.forFollower)
  }

  func sourceHistory(of key: [UInt8]) async throws(Unsettled) -> [SourceVersion] {
    defer { source.noteListing() }
    let isOmitted = source.hidesKeys || source.omittedKeys.contains(Self.name(key))
    let history = isOmitted ? [] : source.history(of: Self.name(key))
    return history.reversed().enumerated().map {
      SourceVersion(key: key, id: $1.listed.id, $1.listed.fingerprint, isCurrent: $0 == 0)
    }
  }

  func sourceCurrent(of key: [UInt8]) async throws(Unsettled) -> SourceVersion? {
    guard !source.hidesKeys, let last = source.history(of: Self.name(key)).last, last.value != nil else { return nil }
    return SourceVersion(key: key, id: nil, last.listed.fingerprint, isCurrent: true)
  }

  func confirmSourceIdentity() async throws(Unsettled) {
    defer { source.noteIdentityCheck() }
    if let change = acceptedSite?.breakOfHistory(in: source.identity) { throw Unsettled("paused: \(change)") }
  }

  func refusal(of version: SourceVersion) async throws(Unsettled) -> String? {
    original(of: version)?.isRefused == true ? Self.refusalReason : nil
  }

  private func original(of version: SourceVersion) -> ModelSource.Version? {
    source.history(of: Self.name(version.key)).first { $0.listed.fingerprint == version.fingerprint }
  }

  func sourceLacks(_ key: [UInt8]) async throws(Unsettled) -> Bool {
    source.history(of: Self.name(key)).isEmpty
  }

  func importMark(of key: [UInt8]) async throws(Unsettled) -> ImportMark? {
    let reply = await client.send("HEAD", Self.name(key), to: drawHost())
    guard reply.status == 200 || reply.status == 404 else { throw Unsettled("an imported key cannot be read") }
    return try? ValueFields(reply.fields).importMark
  }

  func copy(_ version: SourceVersion, over present: ExpectedKeyState) async throws(Unsettled) -> CopyResult {
    guard let found = original(of: version), let value = found.value else { return .changed }
    guard value != source.failingValue else { throw Unsettled("a download times out") }
    if found.isRefused { return .refused(reason: Self.refusalReason) }
    var fields = fields(of: version, lock: found.lock, over: present)
    let mark = importMark(of: version.key, version.fingerprint)
    fields.append(
      ValueFields.s3Name, "etag=\(version.fingerprint.entityTag ?? "")&\(ImportMark.name)=\(mark)\(found.tagsText)")
    return CopyResult(try await write("PUT", version.key, fields, Values.bytes(of: value)))
  }

  func delete(as marker: SourceVersion, over present: ExpectedKeyState) async throws(Unsettled) -> ExpectedKeyState? {
    try await write("DELETE", marker.key, fields(of: marker, over: present), nil)
  }

  func amend(_ target: TargetVersion, like version: SourceVersion) async throws(Unsettled) {
    guard let found = original(of: version) else { return }
    let tags = found.label.map { "<Tag><Key>label</Key><Value>\($0)</Value></Tag>" } ?? ""
    let reply = await client.send(
      "PUT", "\(Self.name(version.key))?tagging\(version.id == nil ? "" : "&versionId=\(target.name)")",
      Self.followerLines + [SimulatedClient.s3], Array("<Tagging><TagSet>\(tags)</TagSet></Tagging>".utf8),
      to: drawHost())
    guard reply.status == 200 || reply.status == 404 else {
      throw Unsettled("a follower's tags fail with \(reply.status ?? 0)")
    }
  }

  func remove(_ version: TargetVersion) async throws(Unsettled) {
    let reply = await client.send(
      "DELETE", "\(Self.name(version.key))?version=\(version.name)", Self.followerLines, to: drawHost())
    guard reply.status == 204 || reply.status == 404 else {
      throw Unsettled("a follower's removal fails with \(reply.status ?? 0)")
    }
  }

  private static var followerLines: [String] { HTTPFields.followerIdentification.map { "\($0.name): \($0.value)" } }

  private func write(_ method: String, _ key: [UInt8], _ fields: HTTPFields, _ bytes: [UInt8]?) async throws(Unsettled)
    -> ExpectedKeyState?
  {
    let reply = await client.send(
      method, Self.name(key), fields.map { "\($0.name): \($0.value)" }, bytes ?? [], to: drawHost())
    if reply.outcome == .refused { return nil }
    guard reply.outcome == .done else { throw Unsettled("a follower's \(method) fails with \(reply.status ?? 0)") }
    return ExpectedKeyState(after: reply.fields, bytes.map(Values.checksum))
  }

  private static func name(_ key: [UInt8]) -> String { String(decoding: key, as: UTF8.self) }
}

extension SimulatedClient {
  /// Nil if it fails. The prefix begins with a bucket, which need not exist.
  func slots(_ request: SlotsRequest, at host: Int) async -> SlotsResponse? {
    let words = String(decoding: request.prefix, as: UTF8.self).split(separator: "/", maxSplits: 1)
    let target = "\(request.group == nil ? Keys.bucket : String(words[0]))?\(SlotsRequest.parameter)=\(request.text)"
    let reply = await send("GET", "\(target)&prefix=\(words.dropFirst().joined())", [Self.s3], to: host)
    return reply.status == 200 ? try? SlotsResponse(reply.body, to: request) : nil
  }
}
