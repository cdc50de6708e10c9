import KVCluster
import KVCore
import KVHTTP
import KVLinux

/// The registers of the keys whose values lie on this disk: what it says about them, and does, when nodes vote.
package final class Registers: Sendable {
  private static let attemptsMax = 3
  private static let readThreadsMax = 4

  private let acceptor: AcceptorFiles
  private let groupFiles: GroupFiles
  private let records: KeyRecords
  private let votes: BallotStore
  let turns = KeyLocks()
  let fetches: UploadFetches

  package init(_ acceptor: AcceptorFiles, _ groupFiles: GroupFiles, _ records: KeyRecords, _ votes: BallotStore) {
    (self.acceptor, self.groupFiles, self.records, self.votes) = (acceptor, groupFiles, records, votes)
    fetches = UploadFetches(acceptor.blobs.staging)
  }

  private var files: ValueFiles { records.files }

  /// Answers a request about a key, one at a time. `fetch` brings the bytes of an upload from `source` into the staging area;
  /// other requests about the key are answered meanwhile. Nil if the request was made by another layout than the one that
  /// this node uses: `isCurrent` tells, also at the moment at which something is stored. `content` has the bytes that the
  /// request is about, if they came along. With `mayLackBytes`, a disk records the version alone if it has no room for them, or the key has versions.
  package func answer(
    _ request: RegisterRequest, _ key: Key, _ content: SmallContent? = nil, mayLackBytes: Bool = false,
    isCurrent: @escaping @Sendable () -> Bool, from source: Member?, fetch: (ValueVersion) async -> Bool
  ) async -> RegisterAnswer? {
    await files.perform {
      // What is not what it should be may still be fetched.
      let content = content.flatMap { $0.isContent(of: request.descriptor) ? $0 : nil }
      let answer = await answerInTurn(request, key, content, isCurrent)
      guard answer == .lacksBytes, let descriptor = request.descriptor else { return answer }
      // A damaged value must not keep its key from being written, if that has versions.
      if mayLackBytes,
        descriptor.versionRecord != nil ? true : await acceptor.freeSpace.lackOfRoom(for: descriptor.valueBytes) != nil
      {
        return await answerInTurn(request, key, nil, isCurrent, mayLackBytes: true)
      }
      guard let source else { return answer }
      return await fetches.answer(descriptor, of: key, from: source, fetch: fetch) {
        await answerInTurn(request, key, content, isCurrent)
      }
    }
  }

  nonisolated(nonsending) private func answerInTurn(
    _ request: RegisterRequest, _ key: Key, _ content: SmallContent?, _ isCurrent: @escaping @Sendable () -> Bool,
    mayLackBytes: Bool = false
  ) async -> RegisterAnswer? {
    await turns.withTurn(of: key) { await self.take(request, key, content, isCurrent, mayLackBytes) } ?? .unable
  }

  /// Records the version that a `Salvage` has selected: with its staged bytes, or as a mark if they are lost. False if that fails.
  ///
  /// Unlike LEARN it ignores the floor, which only a round could pass. No tombstone is purged while the key's group moves.
  package func salvage(_ version: AcceptedVersion, of key: Key, isCurrent: @escaping @Sendable () -> Bool) async -> Bool
  {
    await files.perform {
      await turns.withTurn(of: key) {
        (try? await self.acceptor.putSalvaged(version, of: key, for: .owners(isCurrent: isCurrent))) == true
      } ?? false
    }
  }

  /// An answer that takes no disk; nil if it does, or another request is at the key, or the layout has changed. On any thread.
  package func answerAtOnce(_ request: RegisterRequest, _ key: Key, isCurrent: () -> Bool) -> RegisterAnswer? {
    switch request {
    case .read, .prepare: look(request, key, isCurrent) { records.recordedAtOnce($0) }
    case .accept, .learn, .purge: nil
    }
  }

  /// The same, of what is held.
  package func readAtOnce(_ key: Key, isCurrent: () -> Bool) -> RegisterAnswer? {
    answerAtOnce(.read, key, isCurrent: isCurrent)
  }

  /// What is held of a key, where that is to be had at once. Nil if another request is at the key, its value has yet to be read
  /// for what it lacks, or the layout has changed.
  func readNow(_ key: Key, isCurrent: () -> Bool) -> RegisterAnswer? {
    look(.read, key, isCurrent) { key throws(StoreError) in try records.recorded(key) }
  }

  /// The same of several keys, on few threads at a time: other requests want the disk too. `isCurrent` gets a key's index.
  package func readNow(_ keys: [Key], isCurrent: @escaping @Sendable (Int) -> Bool) async -> [RegisterAnswer?] {
    await withTaskGroup(of: [(Int, RegisterAnswer?)].self) { group in
      for first in 0..<min(Self.readThreadsMax, keys.count) {
        group.addTask(executorPreference: files.threads?.disk) {
          var answers: [(Int, RegisterAnswer?)] = []
          for index in stride(from: first, to: keys.count, by: Self.readThreadsMax) {
            answers.append((index, self.readNow(keys[index]) { isCurrent(index) }))
          }
          return answers
        }
      }
      var all = [RegisterAnswer?](repeating: nil, count: keys.count)
      for await answers in group { for (index, answer) in answers { all[index] = answer } }
      return all
    }
  }

  /// A page of what the disk holds of a group's keys after `last`, and whether it is the last page. Each key is read in its turn,
  /// so that no vote is reported before it is durable. Without `namesUnreadable`, a bad file fails the page.
  package func held(
    of group: Int, behind last: Key?, limit: Int, namesUnreadable: Bool = false, where isWanted: (Slot) -> Bool
  ) async throws(StoreError) -> (page: [HeldKey], isLast: Bool) {
    try await files.perform { () async throws(StoreError) in
      var page: [HeldKey] = []
      for key in try groupFiles.keys(of: group, behind: last, where: isWanted) {
        guard page.count < limit else { return (try certain(page), false) }
        // It may have been removed since. Until the page is full others take its place: an empty one would say of no key
        // that it is not here.
        do throws(StoreError) {
          guard let held = try await heldInTurn(key) else { continue }
          page.append(HeldKey(key: key, ballot: held.ballot, descriptor: held.descriptor))
        } catch {
          guard namesUnreadable, error.isDiskFault, files.readFailures.isBad(key) else { throw error }
          page.append(HeldKey(unreadable: key))
        }
      }
      return (try certain(page), true)
    }
  }

  /// Returns what was read, or fails after a failed sync: files may then look as if they were on the disk.
  private func certain<Held>(_ held: Held) throws(StoreError) -> Held {
    try files.syncs.checkWritable()
    return held
  }

  /// The ballot of what the disk holds of a key, or up to which it may have forgotten something; nil if it cannot tell.
  package func heldBallot(of key: Key) async -> Ballot? {
    await files.perform {
      do throws(StoreError) {
        return try certain(await heldInTurn(key))?.ballot ?? votes.floor(of: UInt8(key.slot.group))
      } catch { return nil }
    }
  }

  private func heldInTurn(_ key: Key) async throws(StoreError) -> AcceptedVersion? {
    let held = await turns.withTurn(of: key) { () async -> Result<AcceptedVersion?, StoreError> in
      do throws(StoreError) {
        let held = try await self.groupFiles.naming(key) { () async throws(StoreError) in
          try await self.records.held(key)
        }
        // This node may have stored something alone, just before others got a vote.
        try await self.files.pendingSyncs.wait(for: key)
        return .success(held)
      } catch { return .failure(error) }
    }
    guard let held else { throw .outbid }
    return try held.get()
  }

  /// An answer that changes nothing on the disk, from what is recorded of the key.
  private func look(
    _ request: RegisterRequest, _ key: Key, _ isCurrent: () -> Bool,
    _ recorded: (Key) throws(StoreError) -> KeyRecords.Recorded?
  ) -> RegisterAnswer? {
    noticeFailedSync()
    return turns.withLook(at: key) { () -> RegisterAnswer? in
      guard isCurrent() else { return nil }
      do throws(StoreError) {
        guard case .held(let held)? = try recorded(key), !files.pendingSyncs.contains(key) else { return nil }
        return votes.answerAtOnce(request, key, group: UInt8(key.slot.group), held)
      } catch {
        return .unable
      }
    } ?? nil
  }

  /// After a sync has failed, whichever, what the kernel shows of this disk may not be on it: it votes no more.
  private func noticeFailedSync() {
    if files.syncs.failedReason != nil { votes.syncFailed() }
  }

  nonisolated(nonsending) private func take(
    _ request: RegisterRequest, _ key: Key, _ content: SmallContent?, _ isCurrent: @escaping @Sendable () -> Bool,
    _ mayLackBytes: Bool
  ) async -> RegisterAnswer? {
    let group = UInt8(key.slot.group)
    for _ in 1...Self.attemptsMax {
      do throws(StoreError) {
        guard isCurrent() else { return nil }
        let held = try await records.held(key)
        // This node may have stored something alone, just before others got a vote.
        try await files.pendingSyncs.wait(for: key)
        noticeFailedSync()
        // They may be here already, where a client has sent them.
        let isStaged = try acceptor.blobs.isStaged(request.descriptor, key, trustingTwin: !request.isRepair(of: held))
        let content = isStaged ? nil : content
        let effects = votes.step(
          request, key, group: group, held, isStaged: isStaged || content != nil, mayLackBytes: mayLackBytes)
        if let answer = try await perform(effects, key, content, over: held?.ballot, isCurrent) { return answer }
      } catch {
        if case .shared = error { return nil }
        // The reason is told by the store's health; the vote is not given.
        return .unable
      }
    }
    return .lacksBytes
  }

  /// The effects in order, each durable before the next. Nil if something else lies there by now than what they were
  /// decided over: this node may have stored something alone meanwhile.
  nonisolated(nonsending) private func perform(
    _ effects: [Acceptor.Effect], _ key: Key, _ content: SmallContent?, over before: Ballot?,
    _ isCurrent: @escaping @Sendable () -> Bool
  ) async throws(StoreError) -> RegisterAnswer? {
    let reason = ChangeReason.owners(isCurrent: isCurrent)
    for effect in effects {
      switch effect {
      case .raiseHorizon(let horizon):
        do throws(SystemError) { try votes.reach(horizon) } catch { throw StoreError(writing: error) }
      case .store(let held, from: .staging) where content != nil:
        guard let content, try await acceptor.put(held, of: key, content, over: before, for: reason) else {
          return nil
        }
      case .store(let held, from: let source):
        guard try await acceptor.put(held, of: key, from: source, over: before, for: reason) else { return nil }
      // The removal raises it, in memory: a later process takes the horizon for the floor of all.
      case .raiseFloor: continue
      case .remove:
        guard let before else { continue }
        try await acceptor.remove(key, holding: before, if: isCurrent)
      case .answer(let answer): return answer
      }
    }
    preconditionFailure("the last effect is an answer")
  }
}

extension SmallContent {
  /// Whether these are the bytes that a descriptor says.
  fileprivate func isContent(of descriptor: ValueVersion?) -> Bool {
    guard let descriptor, descriptor.kind == .value, bytes.count == descriptor.valueBytes else { return false }
    let checksum = Checksum()
    bytes.withBytes { checksum.update($0) }
    return checksum.value == descriptor.checksum
  }
}

extension RegisterRequest {
  /// Whether it makes up for a copy that is missing or damaged. Only verified bytes may do that; a write keeps a version unread.
  fileprivate func isRepair(of held: AcceptedVersion?) -> Bool {
    if case .learn = self { return true }
    return held?.hasBytes == false && held?.descriptor.upload == descriptor?.upload
  }
}
