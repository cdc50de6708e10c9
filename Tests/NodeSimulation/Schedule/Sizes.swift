import KVCore

/// What must hold for prefixes with a size.
extension NodeWorld {
  /// No write is refused, but each large one waits for a count.
  func beginSizes() async throws {
    for prefix in ["\(Keys.bucket)/", Keys.name(1), "\(VersionedKey.bucket)/", VersionedKey.keptPrefix] {
      try await ask("PUT", "?rules&prefix=\(prefix)&size=\(prefix.hasPrefix(Keys.bucket) ? "4M" : "1T")")
    }
  }

  /// The use that a host reports of each prefix; nil for one that it cannot count.
  func reportedUses(at host: SimulatedHost) async throws -> [String: Int?] {
    let reply = await client.asRoot.send("GET", "?rules", to: host.index)
    guard reply.status == 200 else { throw Unsettled("\(host.name) lists no rules") }
    let rows = try reply.text.split(whereSeparator: "{}".contains).filter { $0.contains(#""kind":"size""#) }.map {
      try FlatJSONObject(parsing: Array("{\($0)}".utf8))
    }
    return Dictionary(
      uniqueKeysWithValues: rows.map {
        ($0.string("prefix") ?? "", $0.integer("incomplete") == nil ? $0.integer("used") : nil)
      })
  }

  func compareUses(at host: SimulatedHost, with contents: [Key: StoredFile.Content]) async throws {
    for (prefix, used) in try await reportedUses(at: host) {
      let stored = Self.storedBytes(below: prefix, in: contents)
      guard used == stored else {
        throw Unsettled("\(host.name) reports a use of \(used ?? -1) for \(prefix), whose files have \(stored)")
      }
      driver.note("uses compared", "\(prefix) uses \(stored) bytes")
    }
  }

  /// By the manual, and without the nodes' `Charge`.
  static func storedBytes(below prefix: String, in contents: [Key: StoredFile.Content]) -> Int {
    let length = { (parts: [ValuePart]) in parts.reduce(0) { $0 + $1.offsets.count } }
    return contents.filter { !$0.key.isPart }.reduce(0) { sum, file in
      let (key, content) = file
      if UploadRecord.isStored(under: key), let record = try? UploadRecord(parsing: content.bytes) {
        return sum
          + (record.isUnfinished && record.key.bytes.starts(with: prefix.utf8) ? 4096 + length(record.parts) : 0)
      }
      // The current version counts once, even if it is also stored under its old-version key.
      if let (client, number) = key.clientKeyAndVersion, number != nil, contents[client]?.record?.number == number {
        return sum
      }
      let name = (key.clientKeyAndVersion?.key ?? content.fields.valueKey ?? key).bytes.trimmingPrefix(
        Key.multipartPrefix)
      return sum + (name.starts(with: prefix.utf8) ? max(content.parts.map(length) ?? content.bytes.count, 4096) : 0)
    }
  }
}
