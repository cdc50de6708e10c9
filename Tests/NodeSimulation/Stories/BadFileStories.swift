import KVCore
import KVLinux
import SimulationSupport

extension Story {
  /// One file is damaged, unreadable or gone.
  static let ofBadFiles = [
    Story("copied-in") { try await $0.copyOldFileIn() },
    Story("bad-sector") { try await $0.repairBadSectors() },
    Story("bad-sector-in-label", with: [.oneCopy]) { try await $0.replaceBesideBadLabel() },
    Story("bad-label-of-version", with: [.oneCopy]) { try await $0.replaceVersionBesideBadLabel() },
    Story("unreadable-over-marker", with: [.oneCopy]) { try await $0.listUnreadableVersion(by: "PUT") },
    Story("unreadable-marker", with: [.oneCopy]) { try await $0.listUnreadableVersion(by: "DELETE") },
    Story("lost-by-fsck", with: [.kills]) { try await $0.repairAfterFileSystemCheck() },
    Story("only-copy-lost-by-fsck", with: [.kills, .oneCopy]) { try await $0.reportLossAfterFileSystemCheck() },
    Story("loose-cable", with: [.oneCopy]) { try await $0.moveBesideLooseCable() },
    Story("damaged-move", with: [.oneCopy]) { try await $0.moveDamagedValue() },
  ]
}

extension NodeWorld {
  /// The copies of the story's key.
  func storyCopies() throws -> [StoredFile] { try copies(of: Key(Keys.name(Self.storyKey).utf8)) }

  /// The file has no attributes, and is newer than the last write.
  fileprivate func copyOldFileIn() async throws {
    let host = try await storeAtRest()[0]
    let old = try required(storyCopies()[0].content).bytes
    try await storeAtRest()
    let names = try storyCopies()[0].path.split(separator: "/").map(String.init)
    await pause(5)
    await host.runTool { _ in
      let directory = try Directory(path: names.dropLast().joined(separator: "/"))
      try directory.replaceFile(names[names.count - 1], by: "copy", old)
    }
    try reach("the file is in place", if: !storyCopies()[0].isDescribed)
    try await workload.read(Self.storyKey, at: host.index)
    try await readAtRest()
  }

  /// First a GET meets one, and then the check.
  fileprivate func repairBadSectors() async throws {
    let host = try await storeAtRest()[0]
    for isChecked in [false, true] {
      try spoil(storyCopies()[0], wholly: false)
      try reach("the copy cannot be read", if: storyCopies()[0].content == nil)
      let inode = try File.status(ofPath: storyCopies()[0].path)?.inode
      if isChecked { await check(host) } else { try await workload.read(Self.storyKey, at: host.index) }
      // The node would find it later, but only for a limited number of keys.
      if isChecked, try File.status(ofPath: storyCopies()[0].path)?.inode == inode {
        throw Violation("a copy stays damaged after the check")
      }
      _ = try await awaitRest()
    }
  }

  /// A store that has had versions looks at a key's file before it replaces it.
  fileprivate func replaceBesideBadLabel() async throws {
    let owner = try await storeAtRest()[0]
    await pack(owner, .pack(storedBeforeNanoseconds: .max))
    let stores = owner.storePaths
    await owner.runTool { _ in
      for path in stores {
        try Directory(path: path).replaceFile("format", by: "copy", Array("kvnode 3\n".utf8))
      }
    }
    owner.kill()
    try await startAll()
    _ = try await awaitRest()
    try spoil(storyCopies()[0], wholly: false)
    guard await workload.write(.put, Self.storyKey, at: owner.index, isLarge: true) == .done else {
      throw Violation("a value with a bad sector cannot be replaced")
    }
  }

  fileprivate func replaceVersionBesideBadLabel() async throws {
    let key = try Key("docs/a".utf8)
    try await ask("PUT", "\(Self.keepRule)&keep=20s")
    try await ask("PUT", "docs/a", Values.bytes(of: 2))
    for host in administrator.members { await pack(host, .pack(storedBeforeNanoseconds: .max)) }
    let file = try copies(of: key)[0]
    try reach("it is packed", if: File.status(ofPath: file.path)?.byteCount != Values.bytes(of: 2).count)
    try spoil(file, wholly: false)
    guard await client.send("PUT", "docs/a", [], Values.bytes(of: 4), to: 0).outcome == .done else {
      throw Violation("a version with a bad sector cannot be replaced")
    }
    await pause(2 * Self.sweepSeconds)
  }

  /// A delete marker is replaced, and the disk fails before the index has read the key's new file.
  fileprivate func listUnreadableVersion(by method: String) async throws {
    await calmNetwork()
    let key = "\(Keys.bucket)/key"
    let list = { await self.client.send("GET", "\(Keys.bucket)?versions", [SimulatedClient.s3], to: 0) }
    try await insistOnS3("\(Keys.bucket)?versioning", Self.versioning)
    try await ask("PUT", key, [1])
    try await ask("DELETE", key)
    try reach("the marker is in the index", if: await list().text.contains("<DeleteMarker>"))
    let written = await client.send(method, key, [SimulatedClient.s3], to: 0)
    let version = try required(written.fields["x-amz-version-id"])
    let file = try copies(of: Key(key.utf8))[0]
    try spoil(file, wholly: true)
    let listing = await list()
    try place(of: file).disk.forgetBadFiles()
    guard listing.text.contains("<VersionId>\(version)</VersionId><IsLatest>true") else {
      throw Violation("a listing omits the latest version, whose file cannot be read")
    }
  }

  private func loseCopyToFileSystemCheck() async throws {
    let host = try await storeAtRest()[0]
    try await reach("the index will outlive the node") { host.dataDisk.image.inode(at: ["index", "clean"]) != nil }
    try spoil(storyCopies()[0], wholly: true)
    try await checkFileSystems(of: host)
    try reach("the file is gone", if: storyCopies().count == administrator.copies - 1)
  }

  fileprivate func repairAfterFileSystemCheck() async throws {
    try await loseCopyToFileSystemCheck()
    try await readAtRest()
  }

  fileprivate func reportLossAfterFileSystemCheck() async throws {
    try await loseCopyToFileSystemCheck()
    await pause(20)
    for host in hosts { host.kill() }
    try await startAll()
    guard await reportsProblem(.valuesVanished) else { throw Violation("a value has vanished unreported") }
    try await storeAtRest()
    try await followStatus()
  }

  /// For a minute no file of the old owner can be read or made, while its directories are still in memory.
  fileprivate func moveBesideLooseCable() async throws {
    let old = try await storeAtRest()[0]
    old.dataDisk.fail(count: .max) { $0.kind == .read }
    old.dataDisk.defects.failsToCreate = true
    await administrator.swap(old, hosts[(old.index + 1) % hosts.count])
    await pause(60)
    try reach("the disk fails its self-check", if: await reportsProblem(.unhealthy))
    old.dataDisk.fail(count: 0) { _ in false }
    old.dataDisk.defects.failsToCreate = false
    try await readAtRest()
  }

  /// The move itself finds the rot in the only copy.
  fileprivate func moveDamagedValue() async throws {
    let old = try await storeAtRest()[0]
    let new = hosts[(old.index + 1) % hosts.count]
    try flipBit(in: storyCopies()[0].path)
    await administrator.swap(old, new)
    try await eventually {
      try await settledStatuses()
      guard new.dataDisk.image.storyFile != nil, await client.status(of: new.index)?.quarantined == 1 else {
        throw Unsettled("the new owner does not know of the damaged value")
      }
    }
    try await ask("GET", Keys.name(Self.storyKey), on: [500])
    try await storeAtRest()
    try await readAtRest()
  }
}
