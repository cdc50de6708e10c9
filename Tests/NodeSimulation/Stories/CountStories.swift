import KVCore
import KVStore
import SimulationSupport

extension Story {
  /// The counts in the status follow the files, and no file goes uncounted.
  static let ofCounts = [
    Story("unreadable-label", with: [.oneCopy]) { try await $0.deleteWithUnreadableLabel() },
    Story("rotten-label", with: [.oneCopy]) { try await $0.deleteWithRottenLabel() },
    Story("failed-discard", with: [.oneCopy]) { try await $0.refuseWithFailedDiscard() },
    Story("quick-repair") { try await $0.repairBeforeQuarantineIsSeen() },
  ]
}

extension NodeWorld {
  private static let attemptsMax = 12

  /// Each read of a packed file fails in turn while it is deleted, until the node takes the file's size for the value's.
  fileprivate func deleteWithUnreadableLabel() async throws {
    var isGuessed = false
    for readCount in 0..<Self.attemptsMax where !isGuessed {
      let owner = try await storeAtRest()[0]
      await pack(owner, .pack(storedBeforeNanoseconds: .max))
      // The count that follows a packer would correct the guess.
      await pause(12)
      let file = owner.dataDisk.image.storyFile
      owner.dataDisk.fail(after: readCount) { $0.kind == .read && $0.inode == file }
      await workload.delete(Self.storyKey)
      isGuessed = try await !countsAgree(at: owner)
      try await awaitCounts(at: owner)
    }
    try reach("a size was guessed", if: isGuessed)
  }

  /// A packed file is deleted before any reader or check has met its damage.
  fileprivate func deleteWithRottenLabel() async throws {
    let owner = try await storeAtRest()[0]
    await pack(owner, .pack(storedBeforeNanoseconds: .max))
    await pause(12)
    try flipBit(in: storyCopies()[0].path, withinFirstBytes: 4)
    await workload.delete(Self.storyKey)
    try await awaitCounts(at: owner)
  }

  /// A damaged value enters and leaves `quarantine/` between two of the node's looks at it.
  fileprivate func repairBeforeQuarantineIsSeen() async throws {
    var isUnseen = false
    for _ in 0..<Self.attemptsMax where !isUnseen {
      let host = try await storeAtRest()[0]
      await pause(driver.draw { $0.ticks(3...13) })
      try flipBit(in: required(host.storedFiles().first { !$0.key.isReserved }).path)
      await check(host)
      try await workload.read(Self.storyKey, at: host.index)
      try await reach("the value is repaired", pauseSeconds: 0.05) {
        try host.storedFiles().allSatisfy { $0.content != nil }
      }
      isUnseen = try await !countsAgree(at: host)
      try await awaitCounts(at: host)
    }
    try reach("the repaired value was counted twice", if: isUnseen)
  }

  /// A value has not its stated digest, and the disk fails once to remove its staged file.
  fileprivate func refuseWithFailedDiscard() async throws {
    let owner = try await storeAtRest()[0]
    let digest = "Content-MD5: \(String(repeating: "A", count: 22))=="
    try await reach("a refused value stays in staging/") {
      owner.dataDisk.fail { $0.kind == .unlink }
      _ = await client.send("PUT", Keys.name(Self.storyKey), [digest], Values.bytes(of: 1), to: owner.index)
      return try owner.stagedNames().contains { Int($0) != nil }
    }
    try await readAtRest()
  }

  private func awaitCounts(at host: SimulatedHost) async throws {
    guard try await comesTrue(withinSeconds: 30, { try await countsAgree(at: host) }) else {
      throw Violation("the counts of \(host.name) stay wrong")
    }
  }

  private func countsAgree(at host: SimulatedHost) async throws -> Bool {
    let (status, files) = (try required(await client.status(of: host.index)), try host.storedFiles())
    return status.values == files.count && status.bytes == files.reduce(0) { $0 + ($1.content?.bytes.count ?? 0) }
  }
}
