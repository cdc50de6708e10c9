import Glibc
import KVCluster
import KVCore
import KVLinux
import TestSupport
import Synchronization
import Testing

@testable import KVStore

/// Keys of which others have a say too, on one disk.
@Suite struct RegistersTests {
  private let fixture: StoreFixture
  private let registers: Registers
  private let key: Key
  private let group = 0x12

  init() throws {
    fixture = try StoreFixture()
    registers = Registers(fixture.store.acceptor, fixture.store.groupFiles, fixture.store.records, fixture.store.votes)
    key = try Key(text: "hashme")
  }

  private var store: Store { fixture.store }

  private func open(epoch: UInt64, isShared: Bool) {
    store.set((0..<256).map { _ in GroupOwnership(epoch: epoch, isShared: isShared) })
  }

  private func ask(
    _ request: RegisterRequest, _ content: SmallContent? = nil, isCurrent: @escaping @Sendable () -> Bool = { true },
    fetch: (KVCluster.RegisterValue) async -> Bool = { _ in false }
  ) async -> RegisterResponse? {
    await registers.answer(request, key, content, isCurrent: isCurrent, from: Member(9), fetch: fetch)
  }

  private func ballot() throws -> Ballot { try store.votes.ballot(above: .none) }

  private func seal(_ bytes: [UInt8]) async throws -> KVCluster.RegisterValue {
    var value = try store.writer.stage(key, byteCount: nil)
    try value.append(bytes)
    return try await value.seal(ValueFields())
  }

  private func deletion(_ ballot: Ballot) -> KVCluster.RegisterValue {
    KVCluster.RegisterValue(
      blob: BlobID(member: ballot.member, counter: ballot.counter), kind: .deletion, valueBytes: 0,
      committedAtNanoseconds: 1, checksum: ValueChecksum(high: 0, low: 0))
  }

  /// A disk must not forget its votes in a power cut.
  @Test func votesAreDurableWhateverTheSettingIs() async throws {
    let relaxed = try StoreFixture(durability: .relaxed)
    let before = relaxed.store.progressCounter
    try await relaxed.put(key, [1])
    #expect(relaxed.store.progressCounter == before)
    relaxed.store.set((0..<256).map { _ in GroupOwnership(epoch: 1, isShared: true) })
    let ballot = try relaxed.store.votes.ballot(above: .none)
    let answer = await Registers(
      relaxed.store.acceptor, relaxed.store.groupFiles, relaxed.store.records, relaxed.store.votes
    ).answer(
      .accept(ballot, deletion(ballot)), key, isCurrent: { true }, from: nil, fetch: { _ in false })
    #expect(answer == .done)
    #expect(relaxed.store.progressCounter > before)
  }

  @Test func aSalvagedMarkDoesNotReplaceIntactBytes() async throws {
    open(epoch: 1, isShared: true)
    let descriptor = try await seal([1, 2, 3])
    #expect(await ask(.accept(try ballot(), descriptor)) == .done)
    let mark = AcceptedValue(ballot: try ballot(), registerValue: descriptor, hasBytes: false)
    #expect(await registers.salvage(mark, of: key) { true })
    #expect(
      try await store.records.acceptedValue(key)
        == AcceptedValue(ballot: mark.ballot, registerValue: descriptor, hasBytes: true)
    )
  }

  // MARK: Without the disk

  private func atOnce(_ request: RegisterRequest, isCurrent: Bool = true) async -> RegisterResponse? {
    registers.respondWithoutIO(request, key, isCurrent: { isCurrent })
  }

  @Test func whatTheKernelKnowsIsAnsweredAtOnceAndAlike() async throws {
    open(epoch: 1, isShared: true)
    // The name has not been looked for yet.
    #expect(await atOnce(.read) == nil)
    #expect(await ask(.read) == .holds(AcceptorState(held: nil, floor: store.votes.floor(of: UInt8(group)))))
    let first = try ballot()
    let descriptor = try await seal([1])
    #expect(
      await ask(.prepare(first)) == .promised(AcceptorState(held: nil, floor: store.votes.floor(of: UInt8(group)))))
    #expect(await ask(.accept(first, descriptor)) == .done)
    // What is recorded beside the bytes was not read yet.
    #expect(await atOnce(.read) == nil)
    #expect(await ask(.read) == atOnce(.read))
    #expect(await atOnce(.read, isCurrent: false) == nil)
    let second = try ballot()
    let held = AcceptedValue(ballot: first, registerValue: descriptor, hasBytes: true)
    let testimony = AcceptorState(held: held, floor: store.votes.floor(of: UInt8(group)))
    #expect(await atOnce(.prepare(second)) == .promised(testimony))
    // What was promised at once counts.
    #expect(await ask(.prepare(first)) == .outbid(highest: second, accepted: first))
    #expect(await atOnce(.prepare(first)) == .outbid(highest: second, accepted: first))
  }

  @Test func whatHasToBeWrittenFirstIsNotAnsweredAtOnce() async throws {
    open(epoch: 1, isShared: true)
    let ballot = try ballot()
    let descriptor = try await seal([1])
    #expect(await ask(.accept(ballot, descriptor)) == .done)
    for request in [RegisterRequest.accept(ballot, descriptor), .learn(ballot, descriptor), .purge(ballot)] {
      #expect(await atOnce(request) == nil)
    }
    let far = Ballot(counter: store.votes.record.horizon + 1, member: Member(1))
    #expect(await atOnce(.prepare(far)) == nil)
    #expect(store.votes.record.horizon < far.counter)
    #expect(store.votes.ballotWithoutIO(above: far) == nil)
    #expect(try store.votes.ballot(above: far) > far)
    #expect(store.votes.record.horizon > far.counter)
  }

  /// The kernel may show what never came to the disk.
  @Test func aDiskOfWhichAnySyncHasFailedVotesNoMore() async throws {
    open(epoch: 1, isShared: true)
    let ballot = try ballot()
    #expect(await ask(.accept(ballot, try await seal([1]))) == .done)
    #expect(await ask(.read) != .unable)
    #expect(await atOnce(.read) != .unable)
    _ = store.syncs.recordFailure(SystemError(call: "fsync", code: EIO))
    #expect(await atOnce(.read) == .unable)
    #expect(registers.readIfUncontended(key, isCurrent: { true }) == .unable)
    #expect(await ask(.read) == .unable)
    #expect(await ask(.prepare(try self.ballot())) == .unable)
  }

  @Test func whereTheDirectoryOfAGroupIsGoneNothingIsSaidAtOnce() async throws {
    open(epoch: 1, isShared: true)
    #expect(await ask(.accept(try ballot(), try await seal([1]))) == .done)
    try store.dataDirectory.values.rename("12", to: "gone", in: store.dataDirectory.values)
    #expect(await ask(.read) == .unable)
    #expect(await atOnce(.read) == nil)
  }

  // MARK: Gates

  @Test(arguments: [(1, false), (0, true), (1, true)] as [(UInt64, Bool)])
  func whatBeganAloneIsNotDoneOnceOthersHaveASay(epoch: UInt64, isShared: Bool) async throws {
    try await fixture.put(key, [1])
    var value = try store.writer.stage(key, byteCount: nil)
    try value.append([2])
    open(epoch: epoch, isShared: isShared)
    await #expect(throws: StoreError.shared) { _ = try await store.writer.delete(key) }
    let absent = try Key(text: "absent")
    await #expect(throws: StoreError.shared) { _ = try await store.writer.delete(absent) }
    do throws(StoreError) {
      _ = try await value.commit()
      Issue.record("it was committed")
    } catch {
      #expect(error == .shared)
    }
    #expect(try fixture.get(key) == [1])
    // Its bytes are not lost: they can be sealed for the others to decide about.
    _ = try await value.seal(ValueFields())
    #expect(try fixture.stagedNames().count == 1)
  }

  /// The same upload comes once more while it is accepted. The file that came second says nothing of any ballot, and a disk
  /// must not vote for what no round has proposed.
  @Test func bytesThatComeTwiceAreAcceptedAtTheBallotOfTheRound() async throws {
    let descriptor = try await seal([1, 2, 3])
    let name = StoreName.blob(descriptor.blob, of: key)
    let attribute = try File(path: fixture.directory.path + "/data/staging/\(name)").attribute(
      ValueAttribute.name, bytesMax: 64)
    let ballot = try ballot()
    let asked = Mutex(0)
    let isCurrent: @Sendable () -> Bool = { [store] in
      let count = asked.withLock { count in
        count += 1
        return count
      }
      // The second time is at the moment at which the file gets its name.
      guard count == 2 else { return true }
      do {
        let again = try store.dataDirectory.staging.createFile("again")
        try again.write([1, 2, 3].span.bytes, at: 0)
        try again.setAttribute(ValueAttribute.name, attribute ?? [])
        try store.dataDirectory.staging.rename("again", to: name, in: store.dataDirectory.staging)
      } catch {
        Issue.record(error)
      }
      return true
    }
    #expect(await ask(.accept(ballot, descriptor), isCurrent: isCurrent) == .done)
    #expect(try await store.records.acceptedValue(key)?.ballot == ballot)
  }

  @Test func whatBeganUnderThePresentEpochIsDone() async throws {
    open(epoch: 7, isShared: false)
    var value = try store.writer.stage(key, byteCount: nil, epoch: 7)
    try value.append([2])
    #expect(try await value.commit().created == true)
    #expect(try await store.writer.delete(key, epoch: 7))
  }

  // MARK: Votes

  @Test func whatIsAcceptedIsTheValue() async throws {
    let descriptor = try await seal([1, 2, 3])
    let ballot = try ballot()
    #expect(
      await ask(.prepare(ballot)) == .promised(AcceptorState(held: nil, floor: store.votes.floor(of: UInt8(group)))))
    #expect(try fixture.get(key) == nil)
    #expect(await ask(.accept(ballot, descriptor)) == .done)
    #expect(try fixture.get(key) == [1, 2, 3])
    #expect(try fixture.stagedNames() == [])
    let held = AcceptedValue(ballot: ballot, registerValue: descriptor, hasBytes: true)
    #expect(try await store.records.acceptedValue(key) == held)
    // The same once more changes nothing, and a lower one is told what is held.
    #expect(await ask(.accept(ballot, descriptor)) == .done)
    let lower = Ballot(counter: ballot.counter - 1, member: ballot.member)
    #expect(await ask(.prepare(lower)) == .outbid(highest: ballot, accepted: ballot))
  }

  @Test func uploadsThatNobodyTakesAreThrownAwayInTheEnd() async throws {
    var waiting = WaitingUploads()
    let start = Instant.now
    func remove(after seconds: Int) throws -> Int {
      try store.staging.scan(for: &waiting, at: start.advanced(by: .seconds(seconds)))
      return store.staging.removeExpired(waiting, at: start.advanced(by: .seconds(seconds)))
    }
    let descriptor = try await seal([1, 2, 3])
    #expect(try remove(after: 0) == 0)
    // The wall clock has jumped ahead since, so that the file looks old.
    let name = try #require(try fixture.stagedNames().first)
    var times = [timespec(tv_sec: 0, tv_nsec: 0), timespec(tv_sec: 0, tv_nsec: 0)]
    #expect(utimensat(AT_FDCWD, "\(fixture.directory.path)/data/staging/\(name)", &times, 0) == 0)
    #expect(try remove(after: 59) == 0)
    #expect(try store.blobs.open(descriptor.blob, of: key) != nil)
    #expect(try remove(after: 118) == 0)
    #expect(try remove(after: 119) == 1)
    #expect(try fixture.stagedNames() == [])
    // A value on its way in has another name.
    let value = try store.writer.stage(key, byteCount: nil)
    #expect(try remove(after: 200) == 0)
    #expect(try remove(after: 300) == 0)
    _ = consume value
  }

  @Test func anUploadStaysWhileItIsNeededButNotForEver() async throws {
    var waiting = WaitingUploads()
    let start = Instant.now
    let (needed, dropped, accepted) = (try await seal([1]), try await seal([2]), try await seal([3]))
    #expect(await ask(.accept(try #require(await store.ballot(above: .none)), accepted)) == .done)
    for (seconds, removedCount) in [(0, 0), (59, 0), (60, 1), (7200, 0), (86_400, 1)] {
      let now = start.advanced(by: .seconds(seconds))
      try store.staging.scan(for: &waiting, at: now)
      if seconds == 59 { #expect(waiting.uploads(seenBefore: now) == [needed.blob, dropped.blob]) }
      waiting.renew([needed.blob], at: now)
      #expect(store.staging.removeExpired(waiting, at: now) == removedCount, "\(seconds)")
      if seconds == 7200 { #expect(try store.blobs.isStaged(needed, key, trustingTwin: false)) }
    }
    #expect(try fixture.get(key) == [3])
  }

  @Test func bytesThatWereTakenBackFromAsideOutlastALease() async throws {
    let (descriptor, ballot) = (try await seal([1]), try #require(await store.ballot(above: .none)))
    #expect(await ask(.accept(ballot, descriptor)) == .done)
    #expect(try await store.acceptor.setAside(key, holding: ballot) { true })
    #expect(try await store.blobs.stageLocalBytes(of: descriptor, key))
    var waiting = WaitingUploads()
    for now in [Instant.now, .after(.seconds(3600))] {
      try store.staging.scan(for: &waiting, at: now)
      #expect(store.staging.removeExpired(waiting, at: now) == 0)
    }
  }

  @Test func anUploadThatWasAcceptedIsToldFromOneThatWaits() async throws {
    let (first, second) = (try await seal([1]), try await seal([2]))
    let ballot = try ballot()
    #expect(await ask(.accept(ballot, first)) == .done)
    #expect(await store.blobs.hasAccepted(first.blob, of: key))
    #expect(await !store.blobs.hasAccepted(second.blob, of: key))
  }

  @Test func fewBytesAreGivenAlong() async throws {
    let small = try await seal([1, 2, 3])
    #expect(
      try await store.blobs.smallContent(of: small, key) == SmallContent(bytes: [1, 2, 3], fields: ValueFields()))
    let large = try await seal([UInt8](repeating: 7, count: SmallContent.bytesMax + 1))
    #expect(try await store.blobs.smallContent(of: large, key) == nil)
  }

  @Test func bytesThatComeAlongAreWrittenOnceAndAreTheValue() async throws {
    let fields = try #require(ValueFields(contentType: "text/plain"))
    let descriptor = try await seal([1, 2, 3])
    await store.blobs.dropUpload(descriptor.blob, of: key)
    let (first, second) = (try ballot(), try ballot())
    #expect(await ask(.accept(first, descriptor), SmallContent(bytes: [1, 2, 3], fields: fields)) == .done)
    #expect(try fixture.get(key) == [1, 2, 3])
    #expect(try store.files.open(key)?.head.fields.contentType == "text/plain")
    #expect(
      try await store.records.acceptedValue(key)
        == AcceptedValue(ballot: first, registerValue: descriptor, hasBytes: true))
    #expect(try fixture.stagedNames() == [])
    // It has them, whatever comes along.
    #expect(await ask(.accept(second, descriptor), SmallContent(bytes: [], fields: fields)) == .done)
    #expect(try fixture.get(key) == [1, 2, 3])
  }

  /// The client has sent them to this very disk.
  @Test func bytesThatAreHereAlreadyAreNotWrittenAgain() async throws {
    let descriptor = try await seal([1, 2, 3])
    let staged = try File(path: fixture.directory.path + "/data/staging/\(fixture.stagedNames()[0])").status().inode
    let content = SmallContent(bytes: [1, 2, 3], fields: ValueFields())
    #expect(await ask(.accept(try ballot(), descriptor), content) == .done)
    #expect(try File(path: fixture.directory.path + "/data/values/12/hashme").status().inode == staged)
    #expect(try fixture.stagedNames() == [])
  }

  /// What a round has not decided about must not get its name, and leaves nothing behind.
  @Test func otherBytesThatComeAlongAreNotTaken() async throws {
    let descriptor = try await seal([1, 2, 3])
    await store.blobs.dropUpload(descriptor.blob, of: key)
    for bytes: [UInt8] in [[1, 2], [1, 2, 4]] {
      let content = SmallContent(bytes: bytes, fields: ValueFields())
      #expect(await ask(.accept(try ballot(), descriptor), content) == .lacksBytes)
    }
    #expect(try fixture.get(key) == nil)
    #expect(try fixture.stagedNames() == [])
  }

  /// The layout changes at the moment at which the file would get its name.
  @Test func bytesThatComeAlongTooLateAreThrownAway() async throws {
    let descriptor = try await seal([1])
    await store.blobs.dropUpload(descriptor.blob, of: key)
    let asked = Mutex(0)
    let isCurrent: @Sendable () -> Bool = {
      asked.withLock { count in
        count += 1
        return count == 1
      }
    }
    let content = SmallContent(bytes: [1], fields: ValueFields())
    #expect(await ask(.accept(try ballot(), descriptor), content, isCurrent: isCurrent) == nil)
    #expect(try fixture.get(key) == nil)
    #expect(try fixture.stagedNames() == [])
  }

  @Test func bytesThatAreMissingAreFetched() async throws {
    let descriptor = try await seal([5])
    await store.blobs.dropUpload(descriptor.blob, of: key)
    let ballot = try ballot()
    #expect(await ask(.accept(ballot, descriptor)) == .lacksBytes)
    #expect(try await store.records.acceptedValue(key) == nil)
    let fetch: (KVCluster.RegisterValue) async -> Bool = { wanted in
      do throws(StoreError) {
        var value = try store.writer.stage(key, byteCount: nil)
        try value.append([5])
        _ = try await value.seal(ValueFields(), expected: wanted)
        return true
      } catch {
        return false
      }
    }
    let answer = await ask(.accept(ballot, descriptor), fetch: fetch)
    #expect(answer == .done)
    #expect(try fixture.get(key) == [5])
  }

  /// Bytes from elsewhere that are not those that were decided on must not get their name.
  @Test func otherBytesAreNotTakenForThem() async throws {
    let descriptor = try await seal([5])
    await store.blobs.dropUpload(descriptor.blob, of: key)
    var value = try store.writer.stage(key, byteCount: nil)
    try value.append([6])
    do throws(StoreError) {
      _ = try await value.seal(ValueFields(), expected: descriptor)
      Issue.record("they were taken")
    } catch {
      if case .damaged = error {} else { Issue.record("\(error)") }
    }
    #expect(await ask(.accept(try ballot(), descriptor)) == .lacksBytes)
  }

  @Test func whatIsThereGetsAHigherBallotWithoutItsBytesBeingMoved() async throws {
    let stored = try await fixture.put(key, [9])
    let inode = try File(path: fixture.directory.path + "/data/values/12/hashme").status().inode
    let ballot = try ballot()
    #expect(await ask(.accept(ballot, KVCluster.RegisterValue(stored))) == .done)
    #expect(try await store.records.acceptedValue(key)?.ballot == ballot)
    #expect(try File(path: fixture.directory.path + "/data/values/12/hashme").status().inode == inode)
  }

  @Test func aDeletionStaysUntilItIsForgotten() async throws {
    try await fixture.put(key, [9])
    let ballot = try ballot()
    #expect(await ask(.accept(ballot, deletion(ballot))) == .done)
    #expect(try fixture.get(key) == nil)
    #expect(try fixture.valuePaths() == ["12/hashme"])
    let floor = store.votes.floor(of: UInt8(group))
    try await store.groupFiles.forgetDeletions(of: group) { true }
    #expect(try fixture.valuePaths() == [])
    #expect(store.votes.floor(of: UInt8(group)) > floor)
    #expect(store.votes.floor(of: UInt8(group)) >= ballot)
  }

  @Test func aValueThatTookADeletionsPlaceIsNotForgotten() async throws {
    let ballot = try ballot()
    _ = await ask(.accept(ballot, deletion(ballot)))
    let descriptor = try await seal([1])
    let next = try store.votes.ballot(above: ballot)
    _ = await ask(.accept(next, descriptor))
    try await store.acceptor.remove(key, holding: ballot) { true }
    try await store.groupFiles.forgetDeletions(of: group) { true }
    #expect(try fixture.get(key) == [1])
  }

  @Test func whoGoesByAnotherLayoutGetsNoVote() async throws {
    let descriptor = try await seal([1])
    #expect(await ask(.read, isCurrent: { false }) == nil)
    #expect(await ask(.accept(try ballot(), descriptor), isCurrent: { false }) == nil)
    #expect(try fixture.get(key) == nil)
  }

  /// A file that another process put there gets what it lacks before the disk votes about it.
  @Test func aFileWithoutAnAttributeIsDescribed() async throws {
    try fixture.directory.write([1, 2], to: "data/values/12/hashme")
    let held = try #require(try await store.records.acceptedValue(key))
    #expect(held.hasBytes)
    #expect(held.registerValue.checksum == Checksum.of([1, 2] as [UInt8]))
    #expect(try await store.records.acceptedValue(key) == held)
  }

  @Test func aFileThatWasCutVotesButHasNoBytes() async throws {
    let stored = try await fixture.put(key, [1, 2, 3])
    try File(writingPath: fixture.directory.path + "/data/values/12/hashme").truncate(byteCount: 1)
    #expect(
      try await store.records.acceptedValue(key)
        == AcceptedValue(ballot: stored.ballot, registerValue: RegisterValue(stored), hasBytes: false))
  }

  // MARK: Groups

  @Test func aGroupIsToldOfPageByPage() async throws {
    var keys: [Key] = []
    for number in 0..<2000 {
      let key = try Key(text: "key\(number)")
      if key.slot.group == group { keys.append(key) }
    }
    for key in keys { try await fixture.put(key, [1]) }
    keys.sort { $0.bytes.lexicographicallyPrecedes($1.bytes) }
    var told: [Key] = []
    var isLast = false
    while !isLast {
      let page = try await registers.acceptedValuesPage(of: group, behind: told.last, limit: 3) { _ in true }
      told += page.page.map(\.key)
      isLast = page.isLast
      try #require(told.count <= keys.count)
    }
    #expect(told == keys)
    #expect(try await registers.acceptedValuesPage(of: group, behind: nil, limit: 3) { _ in false }.page == [])
  }

  /// Until its turn is over a vote may not be durable, although its file is there.
  @Test func aPageWaitsForTheVotesThatAreUnderWay() async throws {
    let first = try await fixture.put(key, [1])
    let (registers, group) = (registers, group)
    let (page, last) = try await #require(
      registers.keyLocks.withLock(of: key) {
        let page = Task { try await registers.acceptedValuesPage(of: group, behind: nil, limit: 3) { _ in true }.page }
        // Long enough for a page that does not wait.
        for _ in 0..<100 { await Task.yield() }
        return (page, try? await fixture.put(key, [2]))
      })
    #expect(last != nil && last != first)
    #expect(try await page.value.map(\.ballot) == [last?.ballot])
  }

  @Test func noPageIsToldAfterASyncHasFailed() async throws {
    try await fixture.put(key, [1])
    _ = store.syncs.recordFailure(SystemError(call: "fsync", code: EIO))
    await #expect(throws: StoreError.self) {
      _ = try await registers.acceptedValuesPage(of: group, behind: nil, limit: 3) { _ in true }
    }
  }

  /// A full disk could not make the directory.
  @Test func settingNothingAsideNeedsNoRoom() async throws {
    try await fixture.put(key, [1, 2])
    #expect(try store.groupFiles.setAside(group: group) { _ in false } == 0)
    #expect(try store.dataDirectory.root.status(of: StoreName.aside) == nil)
  }

  @Test func whatIsPutAsideIsKeptAndNotServed() async throws {
    try await fixture.put(key, [1, 2])
    #expect(try store.groupFiles.setAside(group: group) { _ in false } == 0)
    #expect(try store.groupFiles.setAside(group: group) { _ in true } == 1)
    #expect(try fixture.get(key) == nil)
    let names = try fixture.directory.files(in: "data/aside")
    #expect(names.count == 1)
    let name = try #require(names.first)
    #expect(try fixture.directory.read("data/aside/\(name)") == [1, 2])
    #expect(
      try File(path: fixture.directory.path + "/data/aside/\(name)").attribute("user.kvnode.key", bytesMax: 1024)
        == key.bytes)
  }

  /// Only what was decided comes back, and only whole.
  @Test func whatWasPutAsideIsTakenBackOnceItIsDecided() async throws {
    let stored = try await fixture.put(key, [1, 2])
    let descriptor = RegisterValue(stored)
    #expect(try await !store.blobs.restageFromAside(descriptor, of: key))
    #expect(try store.groupFiles.setAside(group: group) { _ in true } == 1)
    let other = try Key(text: "other")
    #expect(try await !store.blobs.restageFromAside(descriptor, of: other))
    #expect(try await store.blobs.restageFromAside(descriptor, of: key))
    #expect(try await !store.blobs.restageFromAside(descriptor, of: key))
    #expect(try fixture.directory.files(in: "data/aside") == [])
    #expect(try fixture.get(key) == nil)
    open(epoch: 1, isShared: true)
    let ballot = try ballot()
    #expect(await ask(.learn(ballot, descriptor)) == .done)
    #expect(try fixture.get(key) == [1, 2])
    let path = "\(fixture.directory.path)/data/values/12/hashme"
    #expect(try File(path: path).attribute("user.kvnode.key", bytesMax: 1024) == nil)
  }

  @Test func whatHasRottenAsideIsNotTakenBack() async throws {
    let descriptor = RegisterValue(try await fixture.put(key, [1, 2]))
    #expect(try store.groupFiles.setAside(group: group) { _ in true } == 1)
    let name = try #require(try fixture.directory.files(in: "data/aside").first)
    let file = try File(writingPath: "\(fixture.directory.path)/data/aside/\(name)")
    try [UInt8(3)].withBytes { bytes throws(SystemError) in try file.write(bytes, at: 0) }
    #expect(try await !store.blobs.restageFromAside(descriptor, of: key))
    #expect(try fixture.directory.files(in: "data/aside") == [name])
  }

  // MARK: Looking

  @Test func whatIsHeldIsToldAtOnce() async throws {
    let absent = try #require(await ask(.read))
    #expect(registers.readIfUncontended(key) { true } == absent)
    try await fixture.put(key, [1])
    let told = try #require(await ask(.read))
    #expect(registers.readIfUncontended(key) { true } == told)
    #expect(registers.readIfUncontended(key) { false } == nil)
  }

  /// To read all of a large value takes longer than others who ask at the same time should wait.
  @Test func aValueOfWhichNothingIsRecordedIsNotReadAmidOthers() async throws {
    try await fixture.put(key, [1])
    let file = try File(writingPath: "\(fixture.directory.path)/data/values/12/hashme")
    try file.removeAttribute(ValueAttribute.name)
    #expect(registers.readIfUncontended(key) { true } == nil)
    let told = try #require(await ask(.read))
    #expect(registers.readIfUncontended(key) { true } == told)
  }

  @Test func thoseWhoLookDoSoTogetherAndNotWhileSomethingIsDone() async throws {
    let turns = KeyLocks()
    let key = key
    #expect(turns.withReadLock(at: key) { turns.withReadLock(at: key) { true } } == .some(true))
    #expect(await turns.withLock(of: key) { turns.withReadLock(at: key) { true } } == .some(nil))
    // A writer that waits for readers goes ahead of new readers.
    let (reached, teller) = AsyncStream.makeStream(of: Void.self)
    turns.withReadLock(at: key) {
      Task(executorPreference: Wire.executor) {
        await turns.withLock(of: key) {}
        teller.finish()
      }
      while turns.withReadLock(at: key, { true }) != nil {}
    }
    for await _ in reached {}
    #expect(turns.withReadLock(at: key) { true } == true)
  }

  @Test func requestsAboutOneKeyTakeTurns() async throws {
    let turns = KeyLocks()
    let key = key
    try await withThrowingTaskGroup(of: Int?.self) { group in
      let inside = Counter()
      for _ in 0..<100 {
        group.addTask {
          await turns.withLock(of: key) {
            let count = inside.enter()
            await Task.yield()
            inside.leave()
            return count
          }
        }
      }
      for try await count in group { #expect(count == 1) }
    }
  }
}

private final class Counter: Sendable {
  private let count = Mutex(0)

  func enter() -> Int {
    count.withLock { count in
      count += 1
      return count
    }
  }

  func leave() { count.withLock { $0 -= 1 } }
}
