import CLinux
import Glibc
import KVCore
import KVHTTP

/// A file that several threads use. The last of them closes it.
package final class SharedFile: Sendable {
  package let file: File

  package init(_ file: consuming File) { self.file = file }
}

/// The threads that hash large values beside the threads that receive them.
package final class DigestThreads: Sendable {
  fileprivate let md5: DigestQueue
  fileprivate let others: DigestQueue

  /// Starts as many as suit so many processors.
  package convenience init(processorCount: Int, in group: ThreadGroup? = nil) throws(SystemError) {
    // With lanes, fewer workers do the same, and leave the other processors to receiving.
    let md5Count = clinux_md5_level() > 0 ? max(1, processorCount / 2) : processorCount
    let threads = try IOExecutor(name: "digest", threadCount: md5Count + processorCount, in: group)
    self.init(on: threads, md5Count: md5Count, otherCount: processorCount)
  }

  /// Uses threads that are there already.
  package init(on threads: IOExecutor, md5Count: Int = 1, otherCount: Int = 1) {
    md5 = DigestQueue(on: threads, workersMax: md5Count, laneCount: clinux_md5_level() > 0 ? BodyDigest.lanesMax : 1)
    others = DigestQueue(on: threads, workersMax: otherCount, laneCount: 1)
  }
}

/// The digests of a file that one task writes from front to back.
package final class FileDigests: Sendable {
  private let jobs: [(queue: DigestQueue, job: DigestQueue.Job)]

  package init(_ algorithms: [StatedDigest.Algorithm], of file: SharedFile, on threads: DigestThreads) {
    jobs = algorithms.map { ($0 == .md5 ? threads.md5 : threads.others, DigestQueue.Job($0, of: file)) }
  }

  deinit { for (queue, job) in jobs { queue.cancel(job) } }

  /// Says how long the file is by now, and waits if the digests are far behind.
  nonisolated(nonsending) package func advance(to byteCount: Int) async {
    await advance(to: byteCount, isComplete: false)
  }

  /// The digests of the complete file. To be called once, last.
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
  /// Reads all of those bytes into a buffer, from that place in it on.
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
