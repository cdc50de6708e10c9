import CLinux
import Glibc
import KVCore
import KVHTTP

/// A reference-counted file that several threads can use. It is closed when the last reference is released.
package final class SharedFile: Sendable {
  package let file: File

  package init(_ file: consuming File) { self.file = file }
}

/// The place from which the digest threads read a value while it arrives.
package enum DigestSource: Sendable {
  case file(SharedFile)
  /// Returns some bytes from an offset on, or none if they are no longer available.
  case memory(@Sendable (Int) -> ArraySlice<UInt8>)

  /// Reads all bytes at `offsets` into `buffer`, starting at index `start`. Fails with EIO if some are missing.
  func read(_ offsets: Range<Int>, into buffer: inout MutableRawSpan, from start: Int) throws(SystemError) {
    switch self {
    case .file(let shared): try shared.file.read(offsets, into: &buffer, from: start)
    case .memory(let bytesFrom):
      var rest = offsets
      while !rest.isEmpty {
        let (bytes, target) = (bytesFrom(rest.lowerBound).prefix(rest.count), start + offsets.count - rest.count)
        guard !bytes.isEmpty else { throw SystemError(call: "read", code: EIO) }
        buffer.withUnsafeMutableBytes { UnsafeMutableRawBufferPointer(rebasing: $0[target...]).copyBytes(from: bytes) }
        rest = rest.dropFirst(bytes.count)
      }
    }
  }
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

/// Computes the digests of a file, or of bytes in memory, on `DigestThreads` while one task appends to them.
package final class FileDigests: Sendable {
  private let jobs: [(queue: DigestQueue, job: DigestQueue.Job)]

  package init(_ algorithms: [StatedDigest.Algorithm], of source: DigestSource, on threads: DigestThreads) {
    jobs = algorithms.map { ($0 == .md5 ? threads.md5 : threads.others, DigestQueue.Job($0, of: source)) }
  }

  deinit { for (queue, job) in jobs { queue.cancel(job) } }

  /// The number of bytes that all digests have covered, and that the source may therefore release.
  package var hashedByteCount: Int { jobs.map { $0.queue.hashedByteCount(of: $0.job) }.min() ?? .max }

  /// Records the current length, and waits if the hashing is far behind, or by more than `leadBytes`.
  nonisolated(nonsending) package func advance(to byteCount: Int, leadBytes: Int = .max) async {
    await advance(to: byteCount, leadBytes: leadBytes, isComplete: false)
  }

  /// Waits until the complete file is hashed, and returns its digests. Call it once, after the last `advance`.
  nonisolated(nonsending) package func finish(at byteCount: Int) async throws(SystemError) -> [StatedDigest] {
    await advance(to: byteCount, leadBytes: 0, isComplete: true)
    return try jobs.map { queue, job throws(SystemError) in try queue.result(of: job) }
  }

  nonisolated(nonsending) private func advance(to byteCount: Int, leadBytes: Int, isComplete: Bool) async {
    let behind = jobs.filter { $0.queue.advance($0.job, to: byteCount, leadBytes: leadBytes, isComplete: isComplete) }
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
