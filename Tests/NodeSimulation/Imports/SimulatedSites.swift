import KVCore
import KVFollow
import KVHTTP
import KVLinux

/// The way of a follower to the model of a source, and to the simulated cluster. Any request may fail.
struct SimulatedSites: Sites, Sendable {
  let source: ModelSource
  let client: SimulatedClient
  let drawHost: @Sendable () -> Int
  let sourceName = "minio:9000"

  func expiredBeforeMilliseconds(_ key: [UInt8]) -> Int64? { nil }

  func targetHistory(of key: [UInt8]) async throws(Unsettled) -> [TargetVersion] {
    guard let shown = try? await client.versions(of: Self.name(key), at: drawHost()) else {
      throw Unsettled("the versions of an imported key cannot be listed")
    }
    return shown.map(\.forFollower)
  }

  func sourceHistory(of key: [UInt8]) async throws(Unsettled) -> [SourceVersion] {
    let history = source.hidesKeys ? [] : source.history(of: Self.name(key))
    return history.reversed().enumerated().map {
      SourceVersion(key: key, id: $1.listed.id, $1.listed.fingerprint, isCurrent: $0 == 0)
    }
  }

  func sourceLacks(_ key: [UInt8]) async throws(Unsettled) -> Bool {
    source.history(of: Self.name(key)).isEmpty
  }

  func importMark(of key: [UInt8]) async throws(Unsettled) -> ImportMark? {
    let reply = await client.send("HEAD", Self.name(key), to: drawHost())
    guard reply.status == 200 || reply.status == 404 else { throw Unsettled("an imported key cannot be read") }
    return try? ValueFields(reply.fields).importMark
  }

  func copy(_ version: SourceVersion, over present: Expectation) async throws(Unsettled) -> Expectation? {
    let history = source.history(of: Self.name(version.key))
    guard let found = history.first(where: { $0.listed.fingerprint == version.fingerprint }), let value = found.value
    else {
      return nil
    }
    var fields = fields(of: version.original, lock: found.lock, over: present)
    let mark = importMark(of: version.key, version.fingerprint)
    fields.append(ValueFields.s3Name, "etag=\(version.fingerprint.entityTag ?? "")&\(ImportMark.name)=\(mark)")
    return try await write("PUT", version.key, fields, Values.bytes(of: value))
  }

  func delete(_ key: [UInt8], as original: Original?, over present: Expectation) async throws(Unsettled) -> Expectation?
  {
    let now = Original(storedAtMilliseconds: HTTPDate.now.millisecondsSince1970)
    return try await write("DELETE", key, fields(of: original ?? now, over: present), nil)
  }

  private func write(_ method: String, _ key: [UInt8], _ fields: HTTPFields, _ bytes: [UInt8]?) async throws(Unsettled)
    -> Expectation?
  {
    let reply = await client.send(
      method, Self.name(key), fields.map { "\($0.name): \($0.value)" }, bytes ?? [], to: drawHost())
    if reply.outcome == .refused { return nil }
    guard reply.outcome == .done else { throw Unsettled("a follower's \(method) fails with \(reply.status ?? 0)") }
    return Expectation(after: reply.fields, bytes.map(Values.checksum))
  }

  private static func name(_ key: [UInt8]) -> String { String(decoding: key, as: UTF8.self) }
}
