import KVCore
import KVLinux
import Testing

@testable import KVStore

@Suite struct ReadFailuresTests {
  private let failures = ReadFailures()
  private let start = Instant.now

  @Test func onlyRetriesMakeAFileBad() throws {
    let key = try Key("a".utf8)
    for _ in 0..<10 { failures.note(.failed(.damaged(call: "read")), of: key, at: start) }
    #expect(failures.keys(dueAt: start).isEmpty)
    for retry in 1...3 {
      let now = start.advanced(by: ReadFailures.retryPause * retry)
      #expect(!failures.isPersistentlyUnreadable(key) && failures.keys(dueAt: now) == [key])
      failures.noteFailedRetry(of: key, at: now)
    }
    #expect(failures.isPersistentlyUnreadable(key))
    #expect(failures.text == "1 value returns read errors, such as 'a'")
  }

  @Test func aLackOfPermissionIsNoFaultOfTheDisk() throws {
    failures.note(.failed(.denied(call: "openat")), of: try Key("a".utf8), at: start)
    #expect(failures.keys(dueAt: start.advanced(by: .seconds(3600))).isEmpty)
  }
}
