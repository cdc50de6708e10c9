import KVCore
import KVLinux

extension Story {
  /// The use of a prefix is that of its files, and its size refuses what the manual says, no more and no less.
  static let ofSizes = [
    Story("size-counts", with: [.readme, .parts]) { try await $0.countAllKinds() },
    Story("size-refusals", with: [.readme]) { try await $0.writeToFullPrefix() },
    Story("size-credits", with: [.readme, .parts]) { try await $0.replaceInFullPrefix() },
    Story("size-repeated-parts", with: [.readme, .parts]) { try await $0.repeatPartsInFullPrefix() },
    Story("size-late-versions", with: [.readme]) { try await $0.keepVersionsAmidReplacement() },
    Story("size-versions", with: [.readme]) { try await $0.keepVersionsInFullPrefix() },
    Story("size-completion", with: [.readme, .parts]) { try await $0.completeInFullPrefix() },
    Story("size-lifted", with: [.readme]) { try await $0.liftOwnSize() },
    Story("size-writers", with: [.readme]) { try await $0.raceForRoom() },
    Story("size-absent-host", with: [.readme]) { try await $0.countBesideAbsentHost() },
    Story("size-silent-host", with: [.readme]) { try await $0.writeBesideSilentHost() },
    Story("size-uncounted", with: [.oneCopy]) { try await $0.loseOnlySums() },
    Story("size-moves", with: [.readme]) { try await $0.countDuringMove() },
  ]
}

extension NodeWorld {
  private static let prefix = "\(Keys.bucket)/"
  private static let rule = "?rules&prefix=\(prefix)"
  private static let s3 = [SimulatedClient.s3]

  private func setSize(_ bytes: Int) async throws { try await ask("PUT", "\(Self.rule)&size=\(bytes)") }

  private func write(_ name: String, bytes: Int, _ headers: [String] = [], by method: String = "PUT", at host: Int = 0)
    async -> Reply
  {
    await client.send(method, Self.prefix + name, headers, Array(repeating: 1, count: bytes), to: host)
  }

  @discardableResult
  private func expectTaken(_ what: String, _ reply: Reply) throws -> Reply {
    guard reply.outcome == .done else { throw Violation("\(what) is refused with \(reply.status ?? 0)") }
    return reply
  }

  private func expectRefused(_ what: String, _ reply: Reply) throws {
    guard reply.status == 507 || reply.element("Code") == "QuotaExceeded", reply.text.contains("\(Self.prefix) uses ")
    else { throw Violation("\(what) passes the size, with \(reply.status ?? 0)") }
  }

  private func expectUse(_ bytes: Int, _ situation: String) async throws {
    let used = try await reportedUses(at: hosts[0])[Self.prefix] ?? nil
    guard used == bytes else { throw Violation("the use is \(used ?? -1) and not \(bytes) \(situation)") }
  }

  private func store(count: Int) async throws {
    for number in 0..<count { try expectTaken("a value that fits", await write("\(number)", bytes: 10_000)) }
  }

  /// Returns the name by which its requests go.
  private func beginMultipart(_ name: String) async throws -> String {
    "\(name)?uploadId=\(try required(await write("\(name)?uploads", bytes: 0, Self.s3, by: "POST").element("UploadId")))"
  }

  private func beginResumable(_ name: String, bytes: Int) async throws -> String {
    name + (try required(await write(name, bytes: bytes, ["Upload-Complete: ?0"]).fields["Location"]))
  }

  /// Half of the files are there before the rule. Then an upload changes while no prefix has a size, and all hosts restart.
  fileprivate func countAllKinds() async throws {
    for host in hosts { host.take { $0.s3.uploadExpiry = .seconds(3600) } }
    try await ask("PUT", "\(Self.rule)&keep=7d")
    var upload = ""
    for name in ["early", "late"] {
      for bytes in [1, 50_000, 9000] { try expectTaken("a version", await write(name, bytes: bytes)) }
      try await ask("DELETE", Self.prefix + name)
      upload = try await beginMultipart(name)
      try expectTaken("a part", await write("\(upload)&partNumber=1", bytes: 40_000, Self.s3))
      _ = try await beginResumable(name, bytes: 7000)
      try await setSize(1 << 20)
      try await compareUsesAtRest()
    }
    try await ask("DELETE", "\(Self.rule)&kind=size")
    try expectTaken("a part", await write("\(upload)&partNumber=1", bytes: 6000, Self.s3))
    await pause(6)
    try await setSize(1 << 20)
    try await compareUsesAtRest()
    for host in hosts { host.losePower() }
    try await startAll()
    try await compareUsesAtRest()
  }

  private func compareUsesAtRest() async throws {
    var difference = ""
    let agrees = try await comesTrue(withinSeconds: 30, pauseSeconds: 2) {
      do { try await compareUses(at: hosts[1], with: agreedContents(memberFiles())) } catch let unsettled as Unsettled {
        difference = unsettled.description
        return false
      }
      return true
    }
    guard agrees else { throw Violation(difference) }
  }

  fileprivate func writeToFullPrefix() async throws {
    let (multipart, resumable) = (try await beginMultipart("m"), try await beginResumable("r", bytes: 0))
    try await setSize(2 * 4096 + 25_000)
    try await store(count: 2)
    let (chunked, patch) = ([SimulatedClient.chunked], ["Upload-Offset: 0", "Upload-Complete: ?0"])
    try expectRefused("a PUT", await write("new", bytes: 5001))
    try expectRefused("a body without a length", await write("new", bytes: 5001, chunked))
    try expectRefused("a copy", await write("new", bytes: 0, Self.s3 + ["x-amz-copy-source: /\(Self.prefix)0"]))
    try expectRefused("a part", await write("\(multipart)&partNumber=1", bytes: 5001, Self.s3))
    try expectRefused("a new upload", await write("new", bytes: 0, ["Upload-Complete: ?0", "Upload-Length: 5001"]))
    try expectRefused("a PATCH", await write(resumable, bytes: 5001, patch + chunked, by: "PATCH"))
    try expectRefused("a larger replacement", await write("0", bytes: 15_001))
    try await expectUse(2 * 4096 + 20_000, "after refusals")
    try expectTaken("a value that just fits", await write("new", bytes: 5000, chunked))
    try expectRefused("an empty value", await write("empty", bytes: 0))
    try expectTaken("a replacement", await write("0", bytes: 10_000))
    try await ask("DELETE", "\(Self.prefix)1", at: 1)
    try expectTaken("a write after a deletion", await write("2", bytes: 10_000))
    try await setSize(4096)
    try expectTaken("a replacement beyond the size", await write("0", bytes: 9000, chunked))
    try reach(
      "the status names the prefix", if: await client.status(of: 0)?.nearlyFullQuotasText?.contains(Self.prefix) == true
    )
  }

  /// The room of a value that is replaced cannot be used again and again.
  fileprivate func replaceInFullPrefix() async throws {
    try await setSize(100_000)
    try expectTaken("a value that fits", await write("0", bytes: 10_000, ["Kvnode-Room: 99999"]))
    guard try !memberFiles().contains(where: \.key.isPart) else { throw Violation("a client has a small value split") }
    try await setSize(10_000)
    let (key, value) = ("\(Self.prefix)0", [UInt8](repeating: 1, count: 10_000))
    let replies = await Array(0..<4).concurrentMap(on: .current) { _ in
      await self.client.send("PUT", key, [], value, to: 0, holdingBytes: 1)
    }
    guard replies.count(where: { $0.outcome == .done }) == 2 else {
      throw Violation("not just two writes get the room of one value")
    }
    async let doubled = client.send("PUT", key, [SimulatedClient.chunked], value + value, to: 0, holdingBytes: 15_000)
    await pause(1)
    try await ask("DELETE", key)
    try expectRefused("the replacement of a deleted value", await doubled)
  }

  /// Each part has its own credit, and a high number does not get it split.
  fileprivate func repeatPartsInFullPrefix() async throws {
    try await setSize(4096 + 3 * 5000)
    let (target, part) = (Self.prefix + (try await beginMultipart("m")), [UInt8](repeating: 1, count: 5000))
    for what in ["a part that fits", "a repeated part"] {
      let replies = await [1, 2, 10_000].concurrentMap(on: .current) {
        await self.client.send("PUT", "\(target)&partNumber=\($0)", Self.s3, part, to: 0, holdingBytes: 1)
      }
      for reply in replies { try expectTaken(what, reply) }
    }
    guard try !memberFiles().contains(where: \.key.isPart) else { throw Violation("a client has a small part split") }
  }

  /// A write that had a credit when it began does not add a version.
  fileprivate func keepVersionsAmidReplacement() async throws {
    let (key, value, token) = ("\(Self.prefix)a", [UInt8](repeating: 1, count: 10_000), ["Idempotency-Key: first"])
    try await setSize(10_000)
    try expectTaken("a value that fits", await write("a", bytes: 10_000))
    async let replacement = client.send("PUT", key, [], value, to: 0, holdingBytes: 1)
    await pause(0.5)
    try await ask("PUT", "\(Self.rule)&keep=7d")
    try expectRefused("a replacement that versions have overtaken", await replacement)
    try await setSize(20_000)
    try expectTaken("a version that fits", await write("a", bytes: 10_000, token))
    async let retry = client.send("PUT", key, token, value, to: 0, holdingBytes: 1)
    await pause(1)
    try await ask("DELETE", key)
    guard await retry.status == 412 else { throw Violation("a retry stores a deleted value again") }
  }

  fileprivate func keepVersionsInFullPrefix() async throws {
    try await insistOnS3("\(Keys.bucket)?versioning", Self.versioning)
    try await setSize(10_000)
    for what in ["a value that fits", "a retry"] {
      try expectTaken(what, await write("a", bytes: 10_000, ["Idempotency-Key: first"]))
    }
    try expectRefused("a further version", await write("a", bytes: 10_000, ["Idempotency-Key: second"]))
    let unmeasured = ["Idempotency-Key: first", SimulatedClient.chunked]
    try expectRefused("a retry without a length", await write("a", bytes: 10_000, unmeasured))
    let ontoItself = ["x-amz-copy-source: /\(Self.prefix)a", "x-amz-metadata-directive: REPLACE"]
    try expectRefused("a copy onto itself", await write("a", bytes: 0, Self.s3 + ontoItself))
    try expectTaken("a change of tags", await client.putS3("\(Self.prefix)a?tagging", Workload.tagging(1), to: 0))
    try expectTaken("a deletion", await write("a", bytes: 0, by: "DELETE"))
  }

  /// The object is too large for one file, so its parts are copied. They are removed only after the answer.
  fileprivate func completeInFullPrefix() async throws {
    try await setSize(Values.bytes(of: 2).count + 10_000)
    let target = Self.prefix + (try await beginMultipart("large"))
    let document = try required(await workload.sendParts(of: 2, to: target))
    for host in hosts { host.slowSeconds = 0.03 }
    try expectTaken("a completion", await client.send("POST", target, Self.s3, document, to: 0))
    try expectTaken("a write after a completion", await write("next", bytes: 10_000, at: 1))
  }

  fileprivate func liftOwnSize() async throws {
    try await setSize(4096)
    try await createOnAll("application", try Grants(parsing: "all:\(Self.prefix)"), at: hosts[0])
    let application = client.using("application")
    for (method, target) in [("PUT", "\(Self.rule)&size=1T"), ("DELETE", Self.rule)]
    where await application.send(method, target, to: 0).status != 403 {
      throw Violation("an application has lifted its size")
    }
    try expectTaken("the deletion of the bucket", await application.send("DELETE", Keys.bucket, Self.s3, to: 0))
    try expectRefused("a write after the bucket's deletion", await write("a", bytes: 5000))
  }

  /// Writers of one host never exceed the size, nor do those that come one after the other to different hosts.
  fileprivate func raceForRoom() async throws {
    try await setSize(35_000)
    let replies = await Array(0..<8).concurrentMap(on: .current) { await self.write("\($0)", bytes: 10_000) }
    guard replies.count(where: { $0.outcome == .done }) == 3 else {
      throw Violation("the writers of one host do not share its room")
    }
    try await setSize(530_000)
    for host in hosts { _ = try await reportedUses(at: host) }
    try expectTaken("a value that fits", await write("large", bytes: 500_000))
    try expectRefused("a large write at another host", await write("next", bytes: 10_000, at: 1))
    await pause(2)
    try expectRefused("a later write at another host", await write("next", bytes: 1, at: 2))
  }

  fileprivate func countBesideAbsentHost() async throws {
    try await setSize(1 << 20)
    for host in hosts { host.take { $0.moveRate = .limited(bytesPerSecond: 2000) } }
    hosts[2].kill()
    try await store(count: 24)
    try await expectUse(240_000, "while a host is down")
    try await hosts[2].start()
    await pause(3)
    try await expectUse(240_000, "beside a host that has missed writes")
    try reach("the host still lacks values", if: hosts[2].storedFiles().count < 24)
  }

  fileprivate func loseOnlySums() async throws {
    try await setSize(240_000)
    try await store(count: 24)
    try await expectUse(240_000, "with one copy")
    let name = String(
      try await findKeys(count: 1, firstOwners: ["node1"], below: "\(Self.prefix)new")[0].trimmingPrefix(Self.prefix))
    hosts[2].kill()
    try expectRefused("a write while the only owner of some values is down", await write(name, bytes: 10_000))
    guard await reportsProblem(.sizeUncounted) else { throw Violation("no status reports an incomplete count") }
    hosts[0].kill()
    try await hosts[0].start()
    async let reply = write(name, bytes: 10_000)
    await pause(1)
    try await hosts[2].start()
    try expectRefused("a write before the first complete count", await reply)
    try await reach("the count is complete again") { await !reportsProblem(.sizeUncounted) }
  }

  fileprivate func writeBesideSilentHost() async throws {
    await calmNetwork()
    try await setSize(500_000)
    // The next count is due only in ten seconds, so none is under way when the host falls silent.
    try await store(count: 1)
    await pause(2)
    network.isolate(2, true)
    // One greeting has failed by then. Only after three failures is no request sent to the host.
    await pause(4.5)
    for _ in 0..<20 {
      let begun = driver.seconds
      try await store(count: 1)
      guard driver.seconds < begun + 1 else { throw Violation("a write waits for the count of a silent host") }
      await pause(1)
    }
  }

  fileprivate func countDuringMove() async throws {
    try await setSize(1 << 20)
    try await store(count: 40)
    await pause(1)
    for host in hosts { host.take { $0.moveRate = .limited(bytesPerSecond: 20_000) } }
    for host in hosts { try await addDisk(to: host) }
    for isMoving in [true, false] {
      try await reach(isMoving ? "values move" : "the move has ended") {
        try await expectUse(400_000, "during a move")
        return await (client.status(of: 0)?.progress != nil) == isMoving
      }
    }
  }
}
