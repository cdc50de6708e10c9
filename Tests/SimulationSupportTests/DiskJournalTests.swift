import SimulationSupport
import Testing

/// What a simulated power cut may leave. If it left too much, missing syncs would pass; if too little, correct nodes would fail.
@Suite struct DiskJournalTests {
  private let staged = DiskImage.Entry("staged", in: DiskImage.root)
  private let named = DiskImage.Entry("value", in: DiskImage.root)

  /// A disk on which a file was written, settled in some way, and renamed.
  private func committed(_ order: DiskJournal.Order, settle: (inout DiskJournal, Int) -> Void = { _, _ in })
    -> DiskJournal
  {
    var journal = DiskJournal(DiskImage(), order)
    let file = journal.create(isDirectory: false)
    journal.apply(.names([(staged, file)]))
    journal.apply(.write(file, offset: 0, [1]))
    settle(&journal, file)
    journal.apply(.names([(staged, nil), (named, file)]))
    return journal
  }

  /// The bytes under the new name after many power cuts.
  private func outcomes(_ journal: DiskJournal) -> Set<[UInt8]?> {
    var random = Randomness(seed: 1)
    let images = (0..<200).map { _ in journal.afterPowerCut { random.chance(0.5) } }
    #expect(images.allSatisfy { $0[staged] == nil || $0[named] == nil }, "a rename is atomic")
    return Set(images.map { image in image[named].map { image.inodes[$0].bytes } })
  }

  @Test(arguments: DiskJournal.Order.allCases)
  func bytesAndNamesNeedASyncEach(order: DiskJournal.Order) {
    var (unsynced, synced) = (committed(order), committed(order) { $0.sync($1) })
    #expect(outcomes(unsynced) == [nil, [], [1]])
    #expect(outcomes(synced) == [nil, [1]])
    unsynced.sync(DiskImage.root)
    synced.sync(DiskImage.root)
    #expect(outcomes(unsynced) == [[], [1]])
    #expect(outcomes(synced) == [[1]])
    unsynced.syncAll()
    #expect(outcomes(unsynced) == [[1]])
  }

  @Test func eachFileCountsAsItWasAtItsOwnLastSync() throws {
    var journal = committed(.eachFile) { $0.sync($1) }
    let file = try #require(journal.visible[named])
    journal.apply(.write(file, offset: 0, [2]))
    #expect(journal.synced[named] == nil)
    journal.sync(DiskImage.root)
    #expect(journal.synced[named] == file && journal.synced.inodes[file].bytes == [1])
    journal.syncAll()
    #expect(journal.synced.inodes == journal.visible.inodes)
  }

  @Test func aMomentKnowsNothingOfLaterSyncs() {
    var journal = committed(.eachFile) { $0.sync($1) }
    journal.sync(DiskImage.root)
    #expect(journal.moments.map(outcomes) == [[nil], [nil], [nil], [nil], [nil, [1]], [[1]]])
  }

  @Test func writingOutIsEnoughOnlyWithAJournal() {
    #expect(outcomes(committed(.journal) { $0.writeOut($1) }) == [nil, [1]])
    #expect(outcomes(committed(.eachFile) { $0.writeOut($1) }) == [nil, [], [1]])
  }

  @Test(arguments: DiskJournal.Order.allCases)
  func aSyncOfAnotherFileTakesNamesAlongOnlyWithAJournal(order: DiskJournal.Order) {
    var journal = committed(order) { $0.sync($1) }
    let other = journal.create(isDirectory: false)
    journal.sync(other)
    #expect(outcomes(journal).contains(nil) == (order == .eachFile))
  }

  @Test(arguments: DiskJournal.Order.allCases)
  func noSyncMakesUpForOneThatHasFailed(order: DiskJournal.Order) {
    var journal = committed(order) { $0.failSync($1) }
    journal.syncAll()
    #expect(outcomes(journal) == [[], [1]])
  }
}
