import KVCluster
import KVCore
import KVLinux
import KVReplica
import KVStore
import Synchronization

/// A range of a stored file from which the node makes another value, with the checksum and size that the file must
/// have.
struct SourceFile: Sendable {
  let key: Key
  /// Nil if the file was not stored by a node. Such a file cannot be verified.
  let checksum: ValueChecksum?
  let byteCount: Int
  var offsets: Range<Int>

  /// Creates a source that covers the whole file.
  init(_ key: Key, _ checksum: ValueChecksum?, byteCount: Int) {
    (self.key, self.checksum, self.byteCount, offsets) = (key, checksum, byteCount, 0..<byteCount)
  }

  init(_ part: ValuePart) { self.init(part.name.key, part.checksum, byteCount: part.offsets.count) }
}

/// Reads and verifies the bytes of several files in sequence, from whichever hosts have them.
final class SourceReading {
  /// Records that copies of a file have failed in earlier attempts to read it.
  struct Damage {
    /// The file's blob ID. If the owners do not report it, no other copy can be requested.
    let version: BlobID?
    /// The error to report if no other copy can be read; nil if the first copy had wrong bytes.
    let error: ExchangeError?
    var failureCount = 1
  }

  /// The file whose copy turned out to be damaged or unreadable.
  private(set) var damaged: (key: Key, fault: VerifiedBytes.Fault)?
  private let values: ValueService
  private let subject: String
  private let damages: [Key: Damage]
  private var files: ArraySlice<SourceFile>
  private var open: (key: Key, bytes: VerifiedBytes)?

  init(_ files: [SourceFile], avoiding damages: [Key: Damage], about subject: String, _ values: ValueService) {
    (self.files, self.damages) = (files.filter { !$0.offsets.isEmpty }[...], damages)
    (self.subject, self.values) = (subject, values)
  }

  /// Returns the next bytes, or nil at the end.
  func next() async throws(ExchangeError) -> ArraySlice<UInt8>? {
    while true {
      if let piece = try await open?.bytes.next() { return piece }
      guard let file = files.popFirst() else { return nil }
      try await begin(file.offsets, of: file, try await blocks(of: file))
    }
  }

  /// Closes the open file and records any damage. Must be called when the reading is over.
  func close() async {
    guard let (key, bytes) = open.take() else { return }
    if let fault = bytes.fault { damaged = (key, fault) }
    await bytes.close()
  }

  /// Returns the checksums that verify the wanted bytes. For a range, they are computed by reading the whole file once.
  private func blocks(of file: SourceFile) async throws(ExchangeError) -> BlockChecksums {
    let whole = BlockChecksums(whole: file.checksum, byteCount: file.byteCount)
    var blocks = BlockChecksums(byteCount: file.byteCount)
    guard file.offsets.count < file.byteCount, blocks.blockBytes < file.byteCount else { return whole }
    guard let recorded = file.checksum else { return blocks }
    return try await values.verifiedBlocks.blocks(of: recorded, about: subject) { () async throws(ExchangeError) in
      try await begin(0..<file.byteCount, of: file, whole)
      var (offset, turn) = (0, TimeSlice())
      var checksum = Checksum()
      while var piece = try await open?.bytes.next() {
        await turn.moved(piece.count)
        while !piece.isEmpty {
          let end = blocks.end(ofBlockAt: offset)
          let inBlock = piece.prefix(end - offset)
          inBlock.withBytes { checksum.update($0) }
          (offset, piece) = (offset + inBlock.count, piece.dropFirst(inBlock.count))
          guard offset == end else { continue }
          blocks.checksums.append(checksum.value)
          checksum = Checksum()
        }
      }
      return blocks
    }
  }

  private func begin(_ wanted: Range<Int>, of file: SourceFile, _ blocks: BlockChecksums) async throws(ExchangeError) {
    await close()
    let offsets = blocks.covering(wanted)
    var request = ValueRequest(.get, file.key)
    // Any copy of a part will do, because the checksum shows whether it is the right one.
    request.consistency = file.key.isPart ? .any : .majority
    request.options.range = "bytes=\(offsets.lowerBound)-\(offsets.upperBound - 1)"
    request.options.isInternal = true
    // Other reads may share this quorum read, and they must not wait for this node's disk.
    let answer = try await withTaskExecutorPreference(values.replicated.coordinator.network) {
      () async throws(ExchangeError) in try await copy(request)
    }
    let what = "\(subject): its source '\(file.key)'"
    guard let answer, case .value(let head) = answer.response, head.checksum ?? file.checksum == file.checksum,
      head.byteCount == file.byteCount
    else { throw .refused(Failure(.conflict, "\(what) is not there, or has been replaced")) }
    // A file with the label of a list is sent whole.
    let sent = head.offsets == offsets ? blocks : BlockChecksums(whole: file.checksum, byteCount: file.byteCount)
    open = (file.key, VerifiedBytes(wanted, of: answer.value, sent, about: what, values.local.store))
  }

  /// Requests any copy of the file at first, and after a failure each owner's copy in turn.
  private func copy(_ request: ValueRequest) async throws(ExchangeError) -> Answer? {
    guard let damage = damages[request.key] else { return try await values.answerIfPresent(request) }
    var request = request
    request.options.peerOperation = damage.version.map { .blob(BlobRequest(.read, $0)) }
    // The first owners have most likely sent the copy that failed.
    let owners = values.current.value.topology.ownerNames(of: request.key.slot).reversed()
    for owner in owners.dropFirst(damage.failureCount - 1) where damage.version != nil && owners.count > 1 {
      if let answer = try? await values.answer(request, at: owner) { return answer }
    }
    let message = "\(subject): no intact copy of its source '\(request.key)' is available; store that again"
    throw damage.error ?? .refused(Failure(.storeFailed, message, outcome: WriteOutcome.none))
  }
}

/// Caches the block checksums of the values from which ranges were recently copied. Clients copy a large object in
/// thousands of ranges.
final class VerifiedBlocks: Sendable {
  private static let countMax = 32

  private let locks = KeyedLock<ValueChecksum>()
  /// Keyed by the checksum of the whole value, so no entry is ever stale. The most recently used entry is last.
  private let known = Mutex<[(whole: ValueChecksum, blocks: BlockChecksums)]>([])

  /// Returns the block checksums of the value with the checksum `whole`. Only one of several concurrent callers runs
  /// `compute`.
  func blocks(
    of whole: ValueChecksum, about subject: String, _ compute: () async throws(ExchangeError) -> BlockChecksums
  ) async throws(ExchangeError) -> BlockChecksums {
    let outcome = await locks.withLock(of: whole) {
      await Result(of: { () async throws(ExchangeError) in
        let found = known.withLock { $0.first { $0.whole == whole }?.blocks }
        let blocks = if let found { found } else { try await compute() }
        known.withLock { $0 = $0.filter { $0.whole != whole }.suffix(Self.countMax - 1) + [(whole, blocks)] }
        return blocks
      })
    }
    guard let outcome else {
      throw .refused(
        Failure(.unavailable, "\(subject): too many requests copy its source; try again", outcome: WriteOutcome.none))
    }
    return try outcome.get()
  }
}
