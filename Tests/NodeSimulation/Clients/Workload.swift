import KVCore
import KVHTTP
import KVLinux
import SimulationSupport

/// What clients ask of the cluster.
struct Workload: Sendable {
  static let clientCount = 3

  let driver: Driver
  let client: SimulatedClient
  let history: History
  let setting: Setting

  var anyHost: Int { driver.draw { $0.below(setting.hostCount) } }

  /// Acts as one client until that second.
  func run(until endSeconds: Double) async throws {
    let choices: [Feature?] =
      [nil, nil, nil] + [.multipart, .resumable, .copies, .tags, .listings].filter(setting.has)
    while driver.seconds < endSeconds {
      await pause(driver.draw { $0.chance(0.4) ? 0 : $0.ticks(0...1.2) })
      let key = driver.draw { $0.below($0.chance(0.15) ? Keys.all.count : Keys.hot.count) }
      guard history.hasRoom(for: key) else { continue }
      switch driver.draw({ $0.pick(choices) }) {
      case .multipart: try await uploadInParts(key)
      case .resumable: try await uploadResumably(key)
      case .copies: try await copy(driver.draw { $0.below(Keys.hot.count) }, to: key)
      case .tags: await changeTags(of: key)
      case .listings: try await list()
      default: try await operate(on: key)
      }
    }
  }

  private func operate(on key: Int) async throws {
    switch driver.draw({ $0.below(Keys.hot.contains(key) ? 9 : 5) }) {
    case 0: await delete(key)
    case 1...4: await write(anyWrite(of: key), key, at: anyHost)
    default: try await read(key, at: anyHost)
    }
  }

  func anyWrite(of key: Int) -> ClientOperation.Kind {
    let values = history.recentValues(of: key)
    return driver.draw { $0.pick([.put, .put, .create, .exchange(expected: values.isEmpty ? nil : $0.pick(values))]) }
  }

  /// Stores a new value. Half of the large ones get their MD5, which one owner computes for all.
  @discardableResult
  func write(_ kind: ClientOperation.Kind, _ key: Int, at host: Int, isLarge: Bool = false) async
    -> ClientOperation.Result
  {
    await history.record(kind, key, value: history.newValue(isLarge: isLarge)) { operation in
      let headers = kind.conditions + (operation.value % 4 == 2 ? ["Want-Repr-Digest: md5=1"] : [])
      operation.result = await client.send("PUT", Keys.name(key), headers, Values.bytes(of: operation.value), to: host)
        .outcome
    }
  }

  func delete(_ key: Int, holding value: Int? = nil, at host: Int? = nil) async {
    await history.record(value.map { .remove(expected: $0) } ?? .delete, key) { operation in
      let reply = await client.send("DELETE", Keys.name(key), operation.kind.conditions, to: host ?? anyHost)
      (operation.kind, operation.result) = reply.status == 404 ? (.get, .found(nil)) : (operation.kind, reply.outcome)
    }
  }

  /// Reads a value; through S3, which reports the number of its tags, if tags are changed.
  @discardableResult
  func read(_ key: Int, at host: Int, throughS3: Bool = false) async throws -> (
    result: ClientOperation.Result, tag: String?
  ) {
    let isS3 = throughS3 || setting.has(.tags)
    var reply = Reply()
    let result = try await history.record(.get, key) { operation in
      reply = await client.send("GET", Keys.name(key), isS3 ? [SimulatedClient.s3] : [], to: host)
      operation.result = reply.status == 404 ? .found(nil) : .nothing
      guard reply.status == 200, let value = try value(in: reply, of: "key \(key)") else { return }
      operation.result = .found(value)
      if isS3 { operation.label = reply.fields["x-amz-tagging-count"].flatMap { Int($0) } ?? 0 }
    }
    return (result, reply.fields["ETag"])
  }

  /// Nil for bytes that have rotted: a GET sends them until a check finds them, with a checksum by which the client notices.
  func value(in reply: Reply, of key: String) throws -> Int? {
    guard let value = Values.value(of: reply.body) else {
      let tags = [Values.checksum(of: reply.body).entityTag, Hexadecimal.digits(MD5.digest(reply.body))]
      if tags.contains(where: { reply.fields["ETag"] == "\"\($0)\"" }) { throw Violation.certified(key) }
      guard setting.has(.rot) else { throw Violation("\(key) is served with bytes that no client has stored") }
      return nil
    }
    if let md5 = try ValueFields(ofStored: reply.fields).md5, md5 != MD5.digest(reply.body) {
      throw Violation("\(key) is served with a wrong MD5")
    }
    return value
  }

  private func list() async throws {
    let begun = driver.seconds
    guard let tags = await client.list(at: anyHost) else { return }
    driver.note("listings", "the cluster is listed")
    for key in Keys.all where tags[Keys.name(key)] != "" && history.hasRoom(for: key) {
      let value = try tags[Keys.name(key)].map { tag in
        guard let value = history.value(tagged: tag) else { throw Violation.certified("key \(key)") }
        return value
      }
      history.recordListed(value, of: key, since: begun)
    }
  }
}

extension ClientOperation.Kind {
  /// As headers.
  var conditions: [String] {
    switch self {
    case .create, .exchange(expected: nil): ["If-None-Match: *"]
    case .exchange(let expected?), .remove(let expected): ["If-Match: \"\(Values.tag(of: expected))\""]
    case .get, .put, .delete, .relabel, .loss: []
    }
  }
}
