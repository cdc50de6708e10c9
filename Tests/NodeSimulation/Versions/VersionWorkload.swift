import KVCore
import KVHTTP
import KVLinux
import SimulationSupport

/// What clients ask about keys with versions. Locks and tags go through S3, and all else through plain HTTP.
struct VersionWorkload: Sendable {
  let plain: Workload
  /// The keys that clients use amid the faults.
  let busyKeys: [VersionedKey]
  /// One key for each case of `InterruptedChanges`.
  let storyKeys: [VersionedKey]

  private var driver: Driver { plain.driver }
  private var client: SimulatedClient { plain.client }
  var keys: [VersionedKey] { busyKeys + storyKeys }

  init(_ plain: Workload) {
    func key(_ name: String, hasValue: Bool) -> VersionedKey {
      VersionedKey(name, firstValue: hasValue ? plain.history.newValue() : nil, plain.driver)
    }
    let (bucket, padding) = (VersionedKey.bucket, String(repeating: "-", count: 240))
    self.plain = plain
    busyKeys =
      plain.setting.has(.versions)
      ? [
        key("\(bucket)/new", hasValue: false), key("\(bucket)/old\(padding)", hasValue: true),
        key("\(VersionedKey.keptPrefix)old", hasValue: true),
      ] : []
    storyKeys =
      plain.setting.has(.interruptions)
      ? InterruptedChanges.Case.allCases.map { story in
        key("\(story == .lostRules ? VersionedKey.keptPrefix : "\(bucket)/")\(story)", hasValue: story == .numbering)
      } : []
  }

  /// Acts as one client until that second.
  func run(until endSeconds: Double) async throws {
    while driver.seconds < endSeconds {
      await pause(driver.draw { $0.chance(0.5) ? 0 : $0.ticks(0...1.2) })
      let key = driver.draw { $0.pick(busyKeys) }
      guard key.hasRoom else { continue }
      guard driver.draw({ $0.chance(0.25) }) else {
        try await operate(on: key, id: drawID(of: key))
        continue
      }
      // Several clients at once, with the same version in mind.
      let id = drawID(of: key)
      try await withThrowingDiscardingTaskGroup { group in
        for _ in 0..<3 {
          group.addTask {
            await pause(driver.draw { $0.ticks(0...0.01) })
            try await operate(on: key, id: id)
          }
        }
      }
    }
  }

  /// Mostly the version that seems current, or the one before it.
  private func drawID(of key: VersionedKey) -> String? {
    let ids = key.ids(withRemoved: driver.draw { $0.chance(0.15) })
    return ids.isEmpty ? nil : driver.draw { random in random.pick(Array(ids.prefix(random.pick([1, 2, ids.count])))) }
  }

  private func operate(on key: VersionedKey, id: String?) async throws {
    let (host, choice) = (plain.anyHost, driver.draw { $0.below(key.isInBucket ? 24 : 19) })
    let isValue = id.flatMap(key.value).map { $0 != VersionedKey.marker } ?? false
    switch (choice, id) {
    case (0...1, _): try await delete(key, at: host)
    case (2...3, _): try await get(key, at: host)
    case (4...6, _): try await list(driver.draw { $0.chance(0.5) } ? key.name : key.prefix, at: host)
    case (7...8, let id?) where id != VersionChecker.unnumbered: try await put(key, expecting: id, at: host)
    case (9...12, let id?): await remove(id, of: key, at: host)
    case (13...14, let id?):
      try await read(id, of: key, throughS3: key.isInBucket && isValue && choice == 14, at: host)
    case (19...20, let id?) where isValue: await hold(id, of: key, driver.draw { $0.chance(0.5) }, at: host)
    case (21, let id?) where isValue: await retain(id, of: key, day: driver.draw { 1 + $0.below(3) }, at: host)
    case (22...23, let id?) where isValue: await tag(id, of: key, count: driver.draw { 1 + $0.below(9) }, at: host)
    case (17...18, _) where key.isInBucket && plain.setting.has(.multipart): try await uploadInParts(key, at: host)
    default: try await put(key, at: host)
    }
  }

  // MARK: Changes

  @discardableResult
  func put(_ key: VersionedKey, expecting id: String? = nil, at host: Int) async throws -> VersionOperation {
    let (value, headers) = (plain.history.newValue(), id.map { ["\(VersioningOptions.expectedField): \($0)"] } ?? [])
    return try await key.record(.put(expected: id), value: value) { operation in
      let reply = await client.send("PUT", key.name, headers, Values.bytes(of: value), to: host)
      try take(reply, refusal: 412, ofWriting: value, key, &operation)
    }
  }

  /// S3's multipart upload. Its completion is sent once: after a marker or a removal, a repeated one may store the value again.
  private func uploadInParts(_ key: VersionedKey, at host: Int) async throws {
    let (value, s3) = (plain.history.newValue(isLarge: true), [SimulatedClient.s3])
    guard let id = await client.send("POST", "\(key.name)?uploads", s3, to: plain.anyHost).element("UploadId"),
      case let target = "\(key.name)?uploadId=\(id)", let document = await plain.sendParts(of: value, to: target)
    else { return }
    try await key.record(.put(expected: nil), value: value) { operation in
      let reply = await client.send("POST", target, s3, document, to: host)
      // An answer that has begun early has no id.
      guard reply.outcome == .done, let id = reply.fields["x-amz-version-id"] else {
        return operation.result = reply.outcome == .nothing ? .nothing : .unknown
      }
      try key.learn(id, value: value)
      (operation.result, operation.ids) = (.done, [id])
      driver.note("versions made by multipart uploads", "\(id) is made of parts")
    }
  }

  @discardableResult
  func delete(_ key: VersionedKey, at host: Int) async throws -> VersionOperation {
    try await key.record(.delete, value: VersionedKey.marker) { operation in
      let reply = await client.send("DELETE", key.name, to: host)
      try take(reply, refusal: 404, ofWriting: VersionedKey.marker, key, &operation)
    }
  }

  private func take(
    _ reply: Reply, refusal: Int, ofWriting value: Int, _ key: VersionedKey, _ operation: inout VersionOperation
  ) throws {
    operation.result = reply.result(refusal: refusal)
    guard operation.result == .done else { return }
    guard let id = reply.fields[VersionRecord.numberField] else {
      throw Violation("a write of \(key.title) has made no version")
    }
    try key.learn(id, value: value)
    operation.ids = [id]
  }

  @discardableResult
  func remove(_ id: String, of key: VersionedKey, at host: Int) async -> VersionOperation {
    await key.record(.remove(id)) { operation in
      operation.result = await client.send("DELETE", "\(key.name)?version=\(id)", to: host).result(refusal: 403)
      if operation.result == .done { driver.note("versions removed", "\(id) is removed") }
      if operation.result == .refused { driver.note("removals of locked versions refused", "\(id) is locked") }
    }
  }

  @discardableResult
  func hold(_ id: String, of key: VersionedKey, _ isOn: Bool, at host: Int) async -> VersionOperation {
    let document = "<LegalHold><Status>\(isOn ? "ON" : "OFF")</Status></LegalHold>"
    return await change(.hold(id, isOn), key, "legal-hold&\(key.s3Query(id))", document, at: host)
  }

  private func retain(_ id: String, of key: VersionedKey, day: Int, at host: Int) async {
    let document = Self.compliance(until: VersionOperation.Details.date(ofDay: day))
    await change(.retain(id, day: day), key, "retention&\(key.s3Query(id))", document, at: host)
  }

  static func compliance(until date: String) -> String {
    "<Retention><Mode>COMPLIANCE</Mode><RetainUntilDate>\(date)</RetainUntilDate></Retention>"
  }

  private func tag(_ id: String, of key: VersionedKey, count: Int, at host: Int) async {
    await change(.tag(id, count: count), key, "tagging&\(key.s3Query(id))", Workload.tagging(count), at: host)
  }

  @discardableResult
  private func change(
    _ kind: VersionOperation.Kind, _ key: VersionedKey, _ query: String, _ document: String, at host: Int
  ) async -> VersionOperation {
    await key.record(kind) { operation in
      let reply = await client.putS3("\(key.name)?\(query)", document, to: host)
      operation.result = reply.status == 412 ? .nothing : reply.result(refusal: 403)
      if operation.result == .done { driver.note("locks and tags of versions changed", "\(kind) is done") }
    }
  }

  // MARK: Reads

  @discardableResult
  func get(_ key: VersionedKey, at host: Int) async throws -> VersionOperation {
    try await key.record(.get) { operation in
      let reply = await client.send("GET", key.name, to: host)
      operation.result = reply.status == 404 ? .done : .nothing
      guard reply.status == 200 else { return }
      let id = reply.fields[VersionRecord.numberField] ?? VersionChecker.unnumbered
      try key.learn(id, value: plain.value(in: reply, of: key.title))
      (operation.result, operation.ids) = (.done, [id])
    }
  }

  /// S3 also shows the lock and the number of tags.
  @discardableResult
  func read(_ id: String, of key: VersionedKey, throughS3: Bool = false, at host: Int) async throws -> VersionOperation
  {
    try await key.record(.read(id, nil)) { operation in
      let (query, headers) = throughS3 ? (key.s3Query(id), [SimulatedClient.s3]) : ("version=\(id)", [])
      let reply = await client.send("GET", "\(key.name)?\(query)", headers, to: host)
      let isMarker = reply.text.hasSuffix("is a deletion\n")
      operation.result = reply.status == 200 || isMarker ? .done : reply.status == 404 ? .absent : .nothing
      guard operation.result == .done else { return }
      try key.learn(id, value: isMarker ? VersionedKey.marker : plain.value(in: reply, of: key.title))
      guard throughS3 else { return }
      let details = VersionOperation.Details(
        hasHold: reply.fields["x-amz-object-lock-legal-hold"] == "ON",
        until: reply.fields["x-amz-object-lock-retain-until-date"],
        tagCount: reply.fields["x-amz-tagging-count"].flatMap { Int($0) } ?? 0)
      operation.kind = .read(id, details)
    }
  }

  /// Lists a key or a prefix.
  func list(_ name: String, limit: Int? = nil, at host: Int) async throws {
    let (begun, limit) = (driver.seconds, limit ?? driver.draw { $0.pick([1, 3, 1000, 1000]) })
    guard let all = try await client.versions(of: name, limit: limit, at: host) else { return }
    driver.note("listings of versions", "the versions of \(name.prefix(20)) are listed")
    for key in keys where key.name.hasPrefix(name) && key.hasRoom {
      let shown = all.filter { $0.key == key.name }
      guard !shown.contains(where: \.isUndecided) else { continue }
      // A value from before that gets its id between two pages is listed under both names.
      try learn(all.count > limit ? shown.filter { $0.id != VersionChecker.unnumbered } : shown, of: key)
      await key.record(.list, since: begun) { ($0.ids, $0.result) = (shown.map(\.id), .done) }
    }
  }

  /// Fails unless the versions are listed once each, the newest first.
  func learn(_ shown: [ShownVersion], of key: VersionedKey) throws {
    for version in shown {
      let value = version.isMarker ? VersionedKey.marker : version.entityTag.flatMap(plain.history.value(tagged:))
      try key.learn(version.id, value: value)
    }
    let ids = shown.map(\.id).filter { $0 != VersionChecker.unnumbered }
    let firstCount = shown.count { key.firstValue != nil && key.value(of: $0.id) == key.firstValue }
    guard zip(ids, ids.dropFirst()).allSatisfy(<), firstCount <= 1 else {
      throw Violation("a listing has versions of \(key.title) twice or out of order")
    }
  }
}

extension VersionedKey {
  fileprivate var prefix: String { isInBucket ? "\(Self.bucket)/" : Self.keptPrefix }

  /// S3 knows the first value only as `null`.
  func s3Query(_ id: String) -> String {
    "versionId=\(firstValue != nil && value(of: id) == firstValue ? VersionChecker.unnumbered : id)"
  }
}

extension Reply {
  /// What it says of a change, which is refused with that status.
  fileprivate func result(refusal: Int) -> VersionOperation.Result {
    // A host that has yet to join the cluster lacks its access keys. S3 reports that with the same status as a lock.
    if text.contains("the token is not known here") { return .nothing }
    if status == refusal { return .refused }
    if status == 404 { return .absent }
    return outcome == .done ? .done : outcome == .nothing ? .nothing : .unknown
  }
}
