import Glibc
import KVCore
import KVLinux
import Testing
import TestSupport

@testable import KVStore

/// Values that stay open: no reader may get one that is gone, whether the node or another process has changed it.
@Suite struct OpenValuesTests {
  private let key: Key
  private let fixture: StoreFixture
  private let path: String
  private let countMax = 16
  private let values: ValueFileCache
  /// When what was just written counts as old.
  private var later: Int64 { Instant.wallNanoseconds + 60_000_000_000 }

  init() throws {
    key = try Key(text: "hashme")
    fixture = try StoreFixture(durability: .relaxed)
    path = fixture.directory.path + "/data/values/12/hashme"
    values = ValueFileCache(openCountMax: countMax, revalidationInterval: .zero)
  }

  private func keep(openedAt nanoseconds: Int64) throws {
    guard let value = fixture.store.openRead(key) else { return }
    values.keepRead(value, of: key, openedAt: nanoseconds)
  }

  /// The clock of files stands still for some milliseconds: what is done by hand comes after that, as `keep` demands.
  private func awaitNextTime() throws {
    let before = try #require(try File.status(ofPath: path)).changedAtNanoseconds
    let other = fixture.directory.path + "/other"
    for turn in 0..<100_000 {
      // The same once more would be no change.
      try File(writingPath: other).setAttribute("user.test", Array("\(turn)".utf8))
      if try #require(try File.status(ofPath: other)).changedAtNanoseconds > before { return }
    }
    Issue.record("the clock of files stands still")
  }

  @Test func whatIsTheSameIsFoundAgain() async throws {
    try await fixture.put(key, Array("content".utf8))
    try keep(openedAt: later)
    #expect(values.openValue(of: key)?.value.head.byteCount == 7)
    #expect(values.openValue(of: try Key(text: "other")) == nil)
  }

  @Test func whatWasChangedJustNowIsNotKept() async throws {
    try await fixture.put(key, Array("content".utf8))
    try keep(openedAt: try #require(try File.status(ofPath: path)).changedAtNanoseconds + 1_000_000_000)
    #expect(values.openValue(of: key) == nil)
  }

  @Test func whatIsLargeIsNotKept() async throws {
    try await fixture.put(key, [UInt8](repeating: 1, count: ValueFileCache.openBytesMax + 1))
    try keep(openedAt: later)
    #expect(values.openValue(of: key) == nil)
  }

  enum Change: CaseIterable { case put, delete, writtenByHand, checked, movedAway, replacedByHand }

  @Test(arguments: Change.allCases) func whatIsAnotherIsNotFound(change: Change) async throws {
    try await fixture.put(key, Array("content".utf8))
    try keep(openedAt: later)
    try awaitNextTime()
    switch change {
    case .put: try await fixture.put(key, Array("CONTENT".utf8))
    case .delete: _ = try await fixture.store.writer.delete(key)
    case .writtenByHand:
      try Array("C".utf8).withBytes { bytes throws(SystemError) in try File(writingPath: path).write(bytes, at: 0) }
    case .checked: try File(writingPath: path).setAttribute("user.kvnode.checked", [1])
    case .movedAway: #expect(rename(path, path + ".old") == 0)
    case .replacedByHand:
      _ = try File(writingPath: path + ".new")
      #expect(rename(path + ".new", path) == 0)
    }
    #expect(values.openValue(of: key) == nil)
  }

  /// After one reader has checked the file, others skip the check for a moment, unless this node changes the value.
  @Test func whatWasSeenIsTrustedUntilItIsForgotten() async throws {
    try await fixture.put(key, Array("content".utf8))
    let values = ValueFileCache(openCountMax: countMax, revalidationInterval: .seconds(3600))
    func keep() {
      if let value = fixture.store.openRead(key) { values.keepRead(value, of: key, openedAt: later) }
    }
    keep()
    #expect(values.openValue(of: key) != nil)
    #expect(rename(path, path + ".old") == 0)
    #expect(values.openValue(of: key) != nil)
    #expect(values.withInvalidation(key) { values.openValue(of: key) == nil })
    #expect(values.openValue(of: key) == nil)
    // What was opened before and comes now is looked at.
    #expect(rename(path + ".old", path) == 0)
    try awaitNextTime()
    let opened = fixture.store.openRead(key)
    try awaitNextTime()
    try await fixture.put(key, Array("CONTENT".utf8))
    if let opened { values.keepRead(opened, of: key, openedAt: later) }
    #expect(values.openValue(of: key) == nil)
  }

  enum Forgetting: CaseIterable { case duringChange, afterChange, afterRemovingAll }

  /// The file's status need not show it: a directory may have been moved as a whole.
  @Test(arguments: Forgetting.allCases) func whatWasOpenedBeforeItWasForgottenIsNotKept(when: Forgetting) async throws {
    try await fixture.put(key, Array("content".utf8))
    try keep(openedAt: later)
    #expect(values.openValue(of: key) != nil)
    func keepOpen() {
      if let value = fixture.store.openRead(key) { values.keepOpen(value, of: key, openedAt: later) }
    }
    switch when {
    case .duringChange: values.withInvalidation(key, keepOpen)
    case .afterChange: values.withInvalidation(key) {}
    case .afterRemovingAll: values.removeAll()
    }
    if when != .duringChange { keepOpen() }
    #expect(values.openValue(of: key) == nil)
  }

  /// A client may take long to receive it, and its file may have gone to another place meanwhile.
  @Test func whatWentAwayWhileItWasSentIsNotKept() async throws {
    try await fixture.put(key, Array("content".utf8))
    guard let value = fixture.store.openRead(key) else {
      Issue.record("it is not there")
      return
    }
    try awaitNextTime()
    #expect(rename(path, path + ".old") == 0)
    values.keepRead(value, of: key, openedAt: later)
    #expect(values.openValue(of: key) == nil)
  }

  @Test func onlySoManyAreKeptAndThoseThatAreAskedForStay() async throws {
    let keys = try (0..<3 * countMax).map { try Key(text: "key\($0)") }
    for key in keys {
      try await fixture.put(key, [1])
      guard let value = fixture.store.openRead(key) else { continue }
      values.keepRead(value, of: key, openedAt: later)
      #expect(values.openValue(of: keys[0]) != nil)
    }
    #expect(keys.count { values.openValue(of: $0) != nil } == countMax)
    #expect(values.openValue(of: keys[1]) == nil)
  }

  @Test func whatWasForgottenLeavesItsPlace() async throws {
    let keys = try (0..<countMax).map { try Key(text: "key\($0)") }
    for _ in 0..<2 {
      for key in keys {
        try await fixture.put(key, [1])
        guard let value = fixture.store.openRead(key) else { continue }
        values.keepRead(value, of: key, openedAt: later)
      }
      #expect(keys.allSatisfy { values.openValue(of: $0) != nil })
      for key in keys { values.withInvalidation(key) {} }
      #expect(keys.allSatisfy { values.openValue(of: $0) == nil })
    }
  }
}

extension Store {
  /// What `openCached` gives of a value that was read before.
  fileprivate func openRead(_ key: Key) -> StoredValue? {
    _ = try? files.open(key)
    return files.openCached(key)
  }
}

extension ValueFileCache {
  /// Keeps a value open whose record has just been read.
  fileprivate func keepRead(_ value: consuming StoredValue, of key: Key, openedAt nanoseconds: Int64) {
    keep(value.record, of: key, since: changeStamp(of: key))
    keepOpen(value, of: key, openedAt: nanoseconds)
  }
}
