import SimulationSupport

/// Uploads of several requests, each of which goes to any host.
extension Workload {
  private static let attemptsMax = 4

  /// S3's multipart upload. It is left unfinished, aborted or completed.
  func uploadInParts(_ key: Int) async throws {
    let (value, begun, s3) = (history.newValue(isLarge: true), driver.seconds, [SimulatedClient.s3])
    guard let id = await client.send("POST", "\(Keys.name(key))?uploads", s3, to: anyHost).element("UploadId") else {
      return
    }
    let target = "\(Keys.name(key))?uploadId=\(id)"
    guard let document = await sendParts(of: value, to: target) else { return }
    let completion: @Sendable () async -> Reply = { await client.send("POST", target, s3, document, to: anyHost) }
    switch driver.draw({ $0.below(12) }) {
    case 0: return
    case 1:
      guard await client.send("DELETE", target, s3, to: anyHost).outcome == .done else { return }
      driver.note("uploads aborted", "the upload of \(value) is aborted")
      if await completion().outcome == .done {
        throw Violation("an upload of key \(key) was completed after its abort")
      }
    case 2:
      async let abort = client.send("DELETE", target, s3, to: anyHost)
      _ = await (complete(.put, key, value, by: completion), abort)
    default:
      guard let first = await complete(.put, key, value, by: completion) else { return }
      if ["NoSuchUpload", "InvalidPart"].contains(first.element("Code")) { try reportLoss(of: key, since: begun) }
    }
  }

  /// Returns the list of the parts; nil if one cannot be stored.
  func sendParts(of value: Int, to target: String) async -> [UInt8]? {
    let bytes = Values.bytes(of: value)
    let partBytes = setting.has(.fullSize) ? bytes.count : driver.draw { $0.pick([25_000, 60_000]) }
    var list = ""
    for (number, start) in zip(1..., stride(from: 0, to: bytes.count, by: partBytes)) {
      var tag: String?
      for _ in 0..<Self.attemptsMax where tag == nil {
        let part = Array(bytes[start...].prefix(partBytes))
        tag = await client.send("PUT", "\(target)&partNumber=\(number)", [SimulatedClient.s3], part, to: anyHost)
          .fields["ETag"]
      }
      guard let tag else { return nil }
      list += "<Part><PartNumber>\(number)</PartNumber><ETag>\(tag)</ETag></Part>"
    }
    return Array("<CompleteMultipartUpload>\(list)</CompleteMultipartUpload>".utf8)
  }

  /// A resumable upload, which goes on from the offset that a node reports.
  func uploadResumably(_ key: Int) async throws {
    let (kind, value, begun) = (anyWrite(of: key), history.newValue(isLarge: true), driver.seconds)
    let bytes = Values.bytes(of: value)
    var acknowledged = driver.draw { $0.below(bytes.count) }
    let headers = kind.conditions + ["Upload-Complete: ?0", "Upload-Length: \(bytes.count)"]
    let creation = await client.send("PUT", Keys.name(key), headers, Array(bytes[..<acknowledged]), to: anyHost)
    guard creation.status == 201, let location = creation.fields["Location"] else { return }
    let target = Keys.name(key) + location
    for _ in 0..<Self.attemptsMax where acknowledged < bytes.count {
      let state = await client.send("HEAD", target, to: anyHost)
      guard let offset = state.status == 404 ? -1 : state.fields["Upload-Offset"].flatMap({ Int($0) }) else { continue }
      guard offset >= acknowledged else { return try reportLoss(of: key, since: begun) }
      let rest = ["Upload-Offset: \(offset)", "Upload-Complete: ?0"]
      if await client.send("PATCH", target, rest, Array(bytes[offset...]), to: anyHost).outcome == .done {
        acknowledged = bytes.count
      }
    }
    guard acknowledged == bytes.count, driver.draw({ $0.chance(0.9) }) else {
      return _ = await client.send("DELETE", target, to: anyHost)
    }
    let first = await complete(kind, key, value) {
      await client.send("PATCH", target, ["Upload-Offset: \(bytes.count)", "Upload-Complete: ?1"], to: anyHost)
    }
    if first?.status == 404 { try reportLoss(of: key, since: begun) }
  }

  private func reportLoss(of key: Int, since begun: Double) throws {
    // Clocks differ, and the age of an upload is known by the second.
    if driver.seconds - begun < Setting.uploadExpirySeconds - 3 { throw Violation("an upload of key \(key) was lost") }
  }

  /// Sends an upload's last request until it succeeds: sometimes twice at once, and sometimes once more afterwards. All of these are
  /// one write. Returns the reply to the first request, if that was alone.
  private func complete(
    _ kind: ClientOperation.Kind, _ key: Int, _ value: Int, by request: @escaping @Sendable () async -> Reply
  ) async -> Reply? {
    var replies: [Reply] = []
    let isDoubled = driver.draw { $0.chance(0.15) }
    let result = await history.record(kind, key, value: value) { operation in
      async let twin = isDoubled ? [repeating(request, key, value, within: 0.02)] : []
      replies = await [request()] + twin
      while replies.count < Self.attemptsMax,
        replies.allSatisfy({ $0.outcome != .done && !(400..<500).contains($0.status ?? 0) })
      {
        replies.append(await repeating(request, key, value, within: 2))
      }
      let outcomes = replies.filter(\.wasSent).map(\.outcome)
      operation.result = outcomes.contains(.done) ? .done : outcomes.count > 1 ? .unknown : outcomes.first ?? .nothing
    }
    if result == .done {
      driver.note("uploads completed", "the upload of \(value) is complete")
      if driver.draw({ $0.chance(0.2) }) { _ = await repeating(request, key, value, within: 2) }
    }
    return isDoubled ? nil : replies[0]
  }

  /// An absent value has no version: if the key had none and has none again, a repeated completion may store the value again.
  private func repeating(_ request: () async -> Reply, _ key: Int, _ value: Int, within seconds: Double) async -> Reply
  {
    await pause(driver.draw { $0.ticks(0...seconds) })
    var reply = Reply()
    await history.record(.create, key, value: value) { operation in
      reply = await request()
      if !reply.wasSent { operation.result = .nothing }
    }
    driver.note("completions repeated", "the completion of \(value) was repeated")
    return reply
  }
}
