import CLinux
import KVCore
import KVHTTP
import Testing
import TestSupport

@testable import KVLinux

/// Digests that are computed beside the writer, and several at once. libmd's MD5 is the reference.
@Suite struct FileDigestsTests {
  private let temporary: TemporaryDirectory

  init() throws { temporary = try TemporaryDirectory() }

  private func create(_ name: String) throws -> SharedFile {
    SharedFile(try Directory(path: temporary.path).createFile(name))
  }

  @Test(arguments: 0...clinux_md5_level(), 1...BodyDigest.lanesMax)
  func eachLaneHasTheDigestOfItsOwnBytes(level: CInt, laneCount: Int) {
    var generator = SeededGenerator(round: laneCount, 54)
    let digests = (0..<laneCount).map { _ in BodyDigest(.md5) }
    var messages = digests.indices.map { Payload(byteCount: 64 * $0, &generator).bytes }
    for (digest, message) in zip(digests, messages) { message.withBytes(digest.update) }
    // Whole blocks, a broken one, whole ones that do not begin at a block's start, and whole ones again.
    for count in [64, 4096, 1, 128, 63, 640, 57] {
      let buffer = (0..<count * BodyDigest.lanesMax).map { _ in UInt8.random(in: 0...255, using: &generator) }
      buffer.withBytes { BodyDigest.update(digests, $0, each: count, level: level) }
      for lane in messages.indices { messages[lane] += buffer[(lane * count)...].prefix(count) }
    }
    #expect(digests.map { $0.finish() } == messages.map(MD5.digest))
  }

  /// The count of bits passes 32 bits at 512 MiB.
  @Test func lanesCountLongMessages() {
    let (lanes, single) = ([BodyDigest(.md5), BodyDigest(.md5)], BodyDigest(.md5))
    let buffer = [UInt8](repeating: 7, count: 1 << 20)
    buffer.withBytes { bytes in
      for _ in 0..<511 { for digest in [lanes[0], single] { digest.update(bytes) } }
      for _ in 0..<16 { BodyDigest.update(lanes, bytes, each: 1 << 17) }
      for _ in 0..<2 { single.update(bytes) }
    }
    #expect(lanes[0].finish() == single.finish())
  }

  @Test func filesThatGrowAtOnceGetTheirOwnDigests() async throws {
    let threads = try DigestThreads(processorCount: 4)
    let piece = DigestQueue.pieceBytes
    let sizes =
      [0, 1, piece - 1, piece, piece + 1, DigestQueue.unhashedBytesMax + 3 * piece] + (1...14).map { $0 * 50_001 }
    try await withThrowingDiscardingTaskGroup { group in
      for size in sizes {
        let shared = try create("\(size)")
        group.addTask {
          var generator = SeededGenerator(round: size, 54)
          let bytes = Payload(byteCount: size, &generator).bytes
          let digests = FileDigests([.md5, .sha256], of: .file(shared), on: threads)
          var offset = 0
          while offset < size {
            let next = bytes[offset...].prefix(
              size > DigestQueue.unhashedBytesMax ? size : .random(in: 1...size, using: &generator))
            try next.withBytes { try shared.file.write($0, at: offset) }
            offset += next.count
            await digests.advance(to: offset)
          }
          #expect(try await digests.finish(at: size).map(\.bytes) == [MD5.digest(bytes), SHA256.digest(bytes)])
        }
      }
    }
  }

  @Test func aFileThatCannotBeReadHasNoDigestAndHoldsNoWriter() async throws {
    let digests = FileDigests([.md5], of: .file(try create("short")), on: DigestThreads(on: Wire.executor))
    await digests.advance(to: 2 * DigestQueue.unhashedBytesMax)
    await #expect(throws: SystemError.self) { try await digests.finish(at: 3 * DigestQueue.unhashedBytesMax) }
  }
}
