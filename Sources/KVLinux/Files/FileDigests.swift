import CLinux
import Glibc
import KVCore
import KVHTTP

/// A reference-counted file that several threads can use. It is closed when the last reference is released.
package final class SharedFile: Sendable {
  package let file: File

  package init(_ file: consuming File) { self.file = file }
}

/// The threads that hash large values concurrently with the threads that receive them.
package final class DigestThreads: Sendable {
  fileprivate let md5: DigestQueue
  fileprivate let others: DigestQueue

  /// Starts a number of threads that suits `processorCount` processors.
  package convenience init(processorCount: Int, in group: ThreadGroup? = nil) throws(SystemError) {
    // With SIMD lanes, fewer MD5 workers reach the same throughput and leave the other processors for receiving.
    let md5Count = clinux_md5_level() > 0 ? max(1, processorCount / 2) : processorCount
    let threads = try IOExecutor(name: "digest", threadCount: md5Count + processorCount, in: group)
    self.init(on: threads, md5Count: md5Count, otherCount: processorCount)
  }

  /// Uses the threads of an existing executor.
  package init(on threads: IOExecutor, md5Count: Int = 1, otherCount: Int = 1) {
    md5 = DigestQueue(on: threads, workersMax: md5Count, laneCount: clinux_md5_level() > 0 ? BodyDigest.lanesMax : 1)
    others = DigestQueue(on: threads, workersMax: otherCount, laneCount: 1)
  }
}

/// Computes the digests of a file on `DigestThreads` while one task writes the file sequentially.
package final class FileDigests: Sendable {
  private let jobs: [(queue: DigestQueue, job: DigestQueue.Job)]

  package init(_ algorithms: [StatedDigest.Algorithm], of file: SharedFile, on threads: DigestThreads) {
    jobs = algorithms.map { ($0 == .md5 ? threads.md5 : threads.others, DigestQueue.Job($0, of: file)) }
  }

  deinit { for (queue, job) in jobs { queue.cancel(job) } }

  /// Records the file's current length, and waits if the hashing is far behind.
  nonisolated(nonsending) package func advance(to byteCount: Int) async {
    await advance(to: byteCount, isComplete: false)
  }

  /// Waits until the complete file is hashed, and returns its digests. Call it once, after the last `advance`.
  nonisolated(nonsending) package func finish(at byteCount: Int) async throws(SystemError) -> [StatedDigest] {
    await advance(to: byteCount, isComplete: true)
    return try jobs.map { queue, job throws(SystemError) in try queue.result(of: job) }
  }

  nonisolated(nonsending) private func advance(to byteCount: Int, isComplete: Bool) async {
    let behind = jobs.filter { $0.queue.advance($0.job, to: byteCount, isComplete: isComplete) }
    for (queue, job) in behind { await queue.wait(for: job) }
  }
}

extension File {
  /// Reads all bytes at `offsets` into `buffer`, starting at index `start`. Fails with EIO if the file ends earlier.
  func read(_ offsets: Range<Int>, into buffer: inout MutableRawSpan, from start: Int) throws(SystemError) {
    precondition(start + offsets.count <= buffer.byteCount, "the bytes fit in the buffer")
    try buffer.withUnsafeMutableBytes { buffer throws(SystemError) in
      var rest = offsets
      while !rest.isEmpty {
        let target = buffer.baseAddress?.advanced(by: start + offsets.count - rest.count)
        let count = try systemCall("pread") { pread(descriptor.number, target, rest.count, off_t(rest.lowerBound)) }
        guard count > 0 else { throw SystemError(call: "pread", code: EIO) }
        rest = rest.dropFirst(count)
      }
    }
  }
}
