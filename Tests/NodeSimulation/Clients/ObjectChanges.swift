import SimulationSupport

/// S3's operations that make an object out of one that is stored.
extension Workload {
  static let tagCountMax = 9

  /// Copies the value that a read has found, and sometimes deletes it then, as tools do to rename.
  func copy(_ source: Int, to key: Int) async throws {
    guard source != key, history.hasRoom(for: source) else { return }
    let host = anyHost
    guard case (.found(let value?), let tag?) = try await read(source, at: anyHost, throughS3: true) else { return }
    let headers = [
      SimulatedClient.s3, "x-amz-copy-source: /\(Keys.name(source))", "x-amz-copy-source-if-match: \(tag)",
      "x-amz-tagging-directive: REPLACE",
    ]
    let result = await history.record(.put, key, value: value) { operation in
      let reply = await client.send("PUT", Keys.name(key), headers, to: host)
      operation.result = reply.status == 404 || reply.status == 412 ? .nothing : reply.outcome
    }
    guard result == .done else { return }
    driver.note("objects copied", "key \(source) is copied to key \(key)")
    if driver.draw({ $0.chance(0.3) }) { await delete(source, holding: value) }
  }

  static func tagging(_ count: Int) -> String {
    let tags = (0..<count).map { "<Tag><Key>\($0)</Key><Value>any</Value></Tag>" }.joined()
    return "<Tagging><TagSet>\(tags)</TagSet></Tagging>"
  }

  /// Gives an object some number of tags.
  func changeTags(of key: Int) async {
    let count = driver.draw { 1 + $0.below(Self.tagCountMax) }
    let document = Array(Self.tagging(count).utf8)
    let result = await history.record(.relabel, key) { operation in
      operation.label = count
      let reply = await client.send("PUT", "\(Keys.name(key))?tagging", [SimulatedClient.s3], document, to: anyHost)
      operation.result = reply.status == 404 ? .refused : reply.status == 412 ? .nothing : reply.outcome
    }
    if result == .done { driver.note("tags changed", "key \(key) has \(count) tags") }
  }
}
