import Glibc
import Synchronization
import Testing
import TestSupport

@testable import KVLinux

/// Files that are closed on another thread.
@Suite(.hangLimit) struct FileCloserTests {
  /// What waits still takes its space: so not all may wait, and `finish` is over when none does.
  @Test func aFewFilesWaitAndOthersAreClosedAtOnce() throws {
    let directory = try TemporaryDirectory()
    let (begun, mayEnd) = (Semaphore(), Semaphore())
    let closed = Mutex<[Int]>([])
    let closer = try FileCloser { file in
      let byteCount = (try? file.status().byteCount) ?? -1
      if byteCount == 0 {
        begun.signal()
        mayEnd.wait()
      }
      closed.withLock { $0.append(byteCount) }
    }
    for byteCount in 0...5 {
      let file = try File(writingPath: directory.path + "/\(byteCount)")
      try [UInt8](repeating: 1, count: byteCount).withBytes { bytes throws(SystemError) in
        try file.write(bytes, at: 0)
      }
      closer.close(Handoff(file))
      if byteCount == 0 { begun.wait() }
    }
    #expect(closed.withLock(\.self) == [5])
    mayEnd.signal()
    closer.finish()
    #expect(closed.withLock(\.self) == [5, 0, 1, 2, 3, 4])
  }
}
