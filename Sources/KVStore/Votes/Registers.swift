import KVCluster
import KVCore
import KVHTTP
import KVLinux

/// The replicated registers of the keys on this disk. It answers coordinators' requests about a key (read, PREPARE,
/// ACCEPT, LEARN and purge), and makes each vote durable before responding.
package final class Registers: Sendable {
  private static let attemptsMax = 3
  private static let readThreadsMax = 4

  private let acceptor: AcceptorFiles
  private let groupFiles: GroupFiles
  private let records: KeyRecords
  private let votes: BallotStore
  let keyLocks = KeyLocks()
  let fetches: UploadFetches

  package init(_ acceptor: AcceptorFiles, _ groupFiles: GroupFiles, _ records: KeyRecords, _ votes: BallotStore) {
    (self.acceptor, self.groupFiles, self.records, self.votes) = (acceptor, groupFiles, records, votes)
    fetches = UploadFetches(acceptor.blobs.staging)
  }

  private var files: ValueFiles { records.files }

  /// Answers a request about a key. Requests about the same key are handled one at a time.
  ///
  /// If the bytes are missing, `fetch` copies them from `source` into the staging area, and other requests about the
  /// key are answered meanwhile. `content` holds the bytes if they came with the request. With `mayLackBytes`, the disk
  /// records the version without its bytes if it has no space for them or the key has versions.
  ///
  /// Returns nil if the request belongs to another layout than this node uses. `isCurrent` checks that, and is called
  /// again at the moment when something is stored.
  package func answer(
    _ request: RegisterRequest, _ key: Key, _ content: SmallContent? = nil, mayLackBytes: Bool = false,
    isCurrent: @escaping @Sendable () -> Bool, from source: Member?, fetch: (RegisterValue) async -> Bool
  ) async -> RegisterResponse? {
    await files.perform {
      // Ignore content that does not match the descriptor. The correct bytes may still be fetched.
      let content = content.flatMap { $0.isContent(of: request.registerValue) ? $0 : nil }
      let answer = await answerUnderLock(request, key, content, isCurrent)
      guard answer == .lacksBytes, let registerValue = request.registerValue else { return answer }
      // A damaged value must not block writes of its key, if the key has versions.
      if mayLackBytes,
        registerValue.versionRecord != nil
          ? true : await acceptor.freeSpace.reasonForNoSpace(for: registerValue.valueBytes) != nil
      {
        return await answerUnderLock(request, key, nil, isCurrent, mayLackBytes: true)
      }
      guard let source else { return answer }
      return await fetches.answer(registerValue, of: key, from: source, fetch: fetch) {
        await answerUnderLock(request, key, content, isCurrent)
      }
    }
  }

  nonisolated(nonsending) private func answerUnderLock(
    _ request: RegisterRequest, _ key: Key, _ content: SmallContent?, _ isCurrent: @escaping @Sendable () -> Bool,
    mayLackBytes: Bool = false
  ) async -> RegisterResponse? {
    await keyLocks.withLock(of: key) { await self.vote(request, key, content, isCurrent, mayLackBytes) } ?? .unable
  }

  /// Records the version that a `SalvagedVersion` has selected: with its staged bytes, or as a mark if they are lost.
  /// False if that fails.
  ///
  /// Unlike LEARN it ignores the floor, which only a round could pass. No tombstone is purged while the key's group
  /// moves.
  package func salvage(_ version: AcceptedValue, of key: Key, isCurrent: @escaping @Sendable () -> Bool) async -> Bool {
    await files.perform {
      await keyLocks.withLock(of: key) {
        (try? await self.acceptor.putSalvaged(version, of: key, for: .owners(isCurrent: isCurrent))) == true
      } ?? false
    }
  }

  /// Answers a read or a PREPARE without disk I/O. Returns nil if I/O is needed, another request holds the key's lock,
  /// or the layout has changed. May be called on any thread.
  package func respondWithoutIO(_ request: RegisterRequest, _ key: Key, isCurrent: () -> Bool) -> RegisterResponse? {
    switch request {
    case .read, .prepare: answerWithoutWrite(request, key, isCurrent) { records.recordedStateWithoutIO($0) }
    case .accept, .learn, .purge: nil
    }
  }

  /// Returns whether a value fits on the disk without freeing any space first. May be called on any thread.
  package func hasSpaceWithoutIO(for value: RegisterValue) -> Bool {
    (try? acceptor.freeSpace.reserve.checkSpace(for: value.valueBytes)) != nil
  }

  /// Returns whether the disk would need free space to accept a write, and has too little. No space is needed if the
  /// bytes are staged, or if the disk already holds this write or an earlier attempt of the client.
  package func lacksSpace(for value: RegisterValue, of key: Key) async -> Bool {
    if key.mayUseReserve || hasSpaceWithoutIO(for: value) { return false }
    return await files.perform { () async -> Bool in
      // Check the staging area first, because an ACCEPT may be moving the bytes from there to the key's file.
      if (try? acceptor.blobs.isStaged(value, key, trustingTwin: false)) == true { return false }
      if let held = try? await records.acceptedValue(key), held.hasBytes,
        held.registerValue.blob == value.blob || value.isRetryOf(held.registerValue)
      {
        return false
      }
      return await acceptor.freeSpace.reasonForNoSpace(for: value.valueBytes) != nil
    }
  }

  /// Answers a read without disk I/O, as `respondWithoutIO` does.
  package func readWithoutIO(_ key: Key, isCurrent: () -> Bool) -> RegisterResponse? {
    respondWithoutIO(.read, key, isCurrent: isCurrent)
  }

  /// Answers a read from the key's file, without waiting for other requests. Returns nil if another request holds the
  /// key's lock, the file still needs its attribute, or the layout has changed.
  func readIfUncontended(_ key: Key, isCurrent: () -> Bool) -> RegisterResponse? {
    answerWithoutWrite(.read, key, isCurrent) { key throws(StoreError) in try records.recordedState(key) }
  }

  /// Answers reads of several keys, as the single-key overload does. Uses only a few threads, because other requests
  /// need the disk too. `isCurrent` receives a key's index in `keys`.
  package func readIfUncontended(_ keys: [Key], isCurrent: @escaping @Sendable (Int) -> Bool) async
    -> [RegisterResponse?]
  {
    await withTaskGroup(of: [(Int, RegisterResponse?)].self) { group in
      for first in 0..<min(Self.readThreadsMax, keys.count) {
        group.addTask(executorPreference: files.threads?.disk) {
          var answers: [(Int, RegisterResponse?)] = []
          for index in stride(from: first, to: keys.count, by: Self.readThreadsMax) {
            answers.append((index, self.readIfUncontended(keys[index]) { isCurrent(index) }))
          }
          return answers
        }
      }
      var all = [RegisterResponse?](repeating: nil, count: keys.count)
      for await answers in group { for (index, answer) in answers { all[index] = answer } }
      return all
    }
  }

  /// Returns a page of the versions that the disk holds of a group's keys after `last`, and whether it is the last
  /// page. Each key is read under its lock, so that no vote is reported before it is durable.
  package func acceptedValuesPage(
    of group: Int, behind last: Key?, limit: Int, where isWanted: (Slot) -> Bool
  ) async throws(StoreError) -> (page: [HeldKey], isLast: Bool) {
    try await files.perform { () async throws(StoreError) in
      var page: [HeldKey] = []
      for key in try groupFiles.keys(of: group, behind: last, where: isWanted) {
        guard page.count < limit else { return (try unlessSyncFailed(page), false) }
        // The key may have been removed since it was listed. Later keys then fill the page, because an empty page would
        // not show which keys are absent.
        do throws(StoreError) {
          guard let held = try await acceptedValueUnderLock(key) else { continue }
          page.append(HeldKey(key: key, ballot: held.ballot, registerValue: held.registerValue))
        } catch {
          guard error.isDiskFault, files.readFailures.isPersistentlyUnreadable(key) else {
            throw error
          }
          page.append(HeldKey(unreadable: key))
        }
      }
      return (try unlessSyncFailed(page), true)
    }
  }

  /// Returns `held` unchanged, or throws after a failed sync, because files may then appear to be on the
  /// disk when they are not.
  private func unlessSyncFailed<Held>(_ held: Held) throws(StoreError) -> Held {
    try files.syncs.checkWritable()
    return held
  }

  /// Returns the ballot of the version that the disk holds of a key, or the group's floor if it holds none. Returns nil
  /// on an error.
  package func acceptedBallot(of key: Key) async -> Ballot? {
    await files.perform {
      do throws(StoreError) {
        return try unlessSyncFailed(await acceptedValueUnderLock(key))?.ballot ?? votes.floor(of: UInt8(key.slot.group))
      } catch { return nil }
    }
  }

  private func acceptedValueUnderLock(_ key: Key) async throws(StoreError) -> AcceptedValue? {
    let held = await keyLocks.withLock(of: key) { () async -> Result<AcceptedValue?, StoreError> in
      do throws(StoreError) {
        let held = try await self.groupFiles.addingPathToErrors(key) { () async throws(StoreError) in
          try await self.records.acceptedValue(key)
        }
        // This node may have stored a value alone just before the key got other owners, so wait until that is durable.
        try await self.files.pendingSyncs.wait(for: key)
        return .success(held)
      } catch { return .failure(error) }
    }
    guard let held else { throw .outbid }
    return try held.get()
  }

  /// Answers a request that needs no write, from the key's recorded state and under the key's shared lock. Returns nil
  /// if that is not possible.
  private func answerWithoutWrite(
    _ request: RegisterRequest, _ key: Key, _ isCurrent: () -> Bool,
    _ recorded: (Key) throws(StoreError) -> KeyRecords.RecordedState?
  ) -> RegisterResponse? {
    noticeFailedSync()
    return keyLocks.withReadLock(at: key) { () -> RegisterResponse? in
      guard isCurrent() else { return nil }
      do throws(StoreError) {
        guard case .held(let held)? = try recorded(key), !files.pendingSyncs.contains(key) else { return nil }
        return votes.respondWithoutIO(request, key, group: UInt8(key.slot.group), held)
      } catch {
        return .unable
      }
    } ?? nil
  }

  /// Stops the disk from voting once any sync has failed, because what the kernel shows may then not be on the disk.
  private func noticeFailedSync() {
    if files.syncs.failedReason != nil { votes.syncFailed() }
  }

  nonisolated(nonsending) private func vote(
    _ request: RegisterRequest, _ key: Key, _ content: SmallContent?, _ isCurrent: @escaping @Sendable () -> Bool,
    _ mayLackBytes: Bool
  ) async -> RegisterResponse? {
    let group = UInt8(key.slot.group)
    for _ in 1...Self.attemptsMax {
      do throws(StoreError) {
        guard isCurrent() else { return nil }
        let held = try await records.acceptedValue(key)
        // This node may have stored a value alone just before the key got other owners, so wait until that is durable.
        try await files.pendingSyncs.wait(for: key)
        noticeFailedSync()
        // The bytes may already be staged, if a client has sent them to this node.
        let isStaged = try acceptor.blobs.isStaged(
          request.registerValue, key, trustingTwin: !request.isRepair(of: held))
        let content = isStaged ? nil : content
        let effects = votes.step(
          request, key, group: group, held, isStaged: isStaged || content != nil, mayLackBytes: mayLackBytes)
        if let answer = try await perform(effects, key, content, over: held?.ballot, isCurrent) { return answer }
      } catch {
        if case .shared = error { return nil }
        // Do not vote. The store's health check reports the reason.
        return .unable
      }
    }
    return .lacksBytes
  }

  /// Performs the effects in order, making each durable before the next, and returns the response. Returns nil if the
  /// key's file has changed since the effects were chosen, as when this node has stored a value alone in the meantime.
  nonisolated(nonsending) private func perform(
    _ effects: [Acceptor.Effect], _ key: Key, _ content: SmallContent?, over before: Ballot?,
    _ isCurrent: @escaping @Sendable () -> Bool
  ) async throws(StoreError) -> RegisterResponse? {
    let reason = ChangeReason.owners(isCurrent: isCurrent)
    for effect in effects {
      switch effect {
      case .raiseHorizon(let horizon):
        do throws(SystemError) { try votes.extendHorizon(horizon) } catch { throw StoreError(writing: error) }
      case .store(let held, from: .staging) where content != nil:
        guard let content, try await acceptor.put(held, of: key, content, over: before, for: reason) else {
          return nil
        }
      case .store(let held, from: let source):
        guard try await acceptor.put(held, of: key, from: source, over: before, for: reason) else { return nil }
      // The removal itself raises the floor, in memory only. After a restart, the horizon is the floor of all groups.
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
  /// Returns whether these bytes have the descriptor's length and checksum.
  fileprivate func isContent(of registerValue: RegisterValue?) -> Bool {
    guard let registerValue, registerValue.kind == .value, bytes.count == registerValue.valueBytes else { return false }
    let checksum = Checksum()
    bytes.withBytes { checksum.update($0) }
    return checksum.value == registerValue.checksum
  }
}

extension RegisterRequest {
  /// Returns whether this request replaces a missing or damaged copy. A repair may use only verified bytes, whereas a
  /// write keeps an old version without reading it.
  fileprivate func isRepair(of held: AcceptedValue?) -> Bool {
    if case .learn = self { return true }
    return held?.hasBytes == false && held?.registerValue.blob == registerValue?.blob
  }
}
