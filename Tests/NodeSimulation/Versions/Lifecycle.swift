import KVCore
import SimulationSupport

/// What must hold below a lifecycle rule of S3, by which values and then their old versions expire after a day each.
extension NodeWorld {
  private static let agedPrefix = "\(VersionedKey.bucket)/aged/"
  private static let heldKey = "\(agedPrefix)held"
  private static let lifecycle = """
    <LifecycleConfiguration><Rule><Status>Enabled</Status><Filter><Prefix>aged/</Prefix></Filter>\
    <Expiration><Days>1</Days></Expiration>\
    <NoncurrentVersionExpiration><NoncurrentDays>1</NoncurrentDays></NoncurrentVersionExpiration>\
    </Rule></LifecycleConfiguration>
    """

  /// Sets the rule, and returns the id of a version below it that has a legal hold.
  func beginLifecycle() async throws -> String {
    let id = try required(await insist("PUT", Self.heldKey, at: hosts[0]).fields[VersionRecord.numberField])
    try await setHold(of: id, to: "ON")
    try await insistOnS3("\(VersionedKey.bucket)?lifecycle", Self.lifecycle)
    return id
  }

  /// Stores values amid the faults. Each must stay current for a day, and stay a version for another.
  func storeAgingValues(until endSeconds: Double) async throws {
    guard setting.has(.lifecycle) else { return }
    try await withThrowingDiscardingTaskGroup { group in
      for number in 0..<6 {
        group.addTask { [self] in
          await pause(driver.draw { $0.ticks(0...endSeconds - driver.seconds) } / 2)
          try await watchAging("\(Self.agedPrefix)\(number)")
        }
      }
    }
  }

  private func watchAging(_ key: String) async throws {
    let begun = driver.seconds
    let reply = await client.send("PUT", key, [], Values.bytes(of: 1), to: workload.anyHost)
    guard let id = reply.fields[VersionRecord.numberField] else { return }
    for (days, target) in [(1, key), (2, "\(key)?version=\(id)")] {
      // Clocks differ by up to a second.
      let certain = begun + Double(days * Geometry.lifecycleDaySeconds) - 1
      await pause(max(certain - 0.7 - driver.seconds, 0))
      if await client.send("GET", target, to: workload.anyHost).status == 404, driver.seconds < certain {
        throw Violation("a lifecycle rule has removed a version early")
      }
    }
  }

  /// All versions must go, but the held one only after its hold.
  func endLifecycle(heldID: String) async throws {
    let left = try await awaitAging { $0.allSatisfy { $0.key == Self.heldKey && ($0.isMarker || !$0.isCurrent) } }
    guard left.contains(where: { $0.id == heldID }) else {
      throw Violation("a lifecycle rule has removed a held version")
    }
    try await setHold(of: heldID, to: "OFF")
    _ = try await awaitAging(until: \.isEmpty)
    driver.note("lifecycles ended", "all below the lifecycle rule has expired")
  }

  private func awaitAging(until isDone: ([ShownVersion]) -> Bool) async throws -> [ShownVersion] {
    try await eventually {
      try await settledStatuses()
      guard let left = try await client.versions(of: Self.agedPrefix, at: administrator.members[0].index), isDone(left)
      else { throw Unsettled("versions below a lifecycle rule do not expire") }
      return left
    }
  }

  private func setHold(of id: String, to status: String) async throws {
    let document = "<LegalHold><Status>\(status)</Status></LegalHold>"
    try await eventually(pauseSeconds: 1) {
      let target = "\(Self.heldKey)?legal-hold&versionId=\(id)"
      // After an attempt without an answer, the version may have expired.
      guard await [200, 404].contains(client.putS3(target, document, to: administrator.members[0].index).status) else {
        throw Unsettled("a legal hold cannot be changed")
      }
    }
  }
}
