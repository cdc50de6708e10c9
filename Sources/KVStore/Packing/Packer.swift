import KVCore
import KVLinux

/// One run of `kvctl compress`, which packs (compresses) or unpacks values in place while a node may be serving them.
/// The run blocks on disk I/O.
///
/// Each value is written to a new file, which is verified and then exchanged with the old one (see `PackingDirectory`).
package struct Packer: ~Copyable {
  /// The maximum number of values that are retried after a lack of free space. Beyond that, the largest are left to the
  /// next run.
  private static let deferredMax = 10_000
  /// The number of bytes after which write-back is started, so that the final sync has little left to write.
  private static let writeBackBytes = 8 << 20

  private let selection: PackingSelection
  private let directory: PackingDirectory
  private let progress: PackingProgress
  private let sampler = PackingSampler()
  private var summary = PackingSummary()

  /// Prepares a run that always leaves `reserve` free on the disk.
  package init(
    _ selection: PackingSelection, leaving reserve: DiskAmount, _ progress: PackingProgress
  ) throws(StoreOpenError) {
    directory = try PackingDirectory(path: selection.path, reserve: reserve)
    self.selection = selection
    self.progress = progress
  }

  /// Processes each selected value once. Values for which there was no free space are retried at the end, smallest
  /// first, so that each frees space for the next.
  package mutating func run() async -> PackingSummary {
    var deferred: [PackingSelection.Candidate] = []
    for shard in ValuePath.shards.indices {
      for candidate in selection.candidates(in: shard, progress.report) {
        if await !foundEnoughSpace(rewriting: candidate.key) { deferred.append(candidate) }
        progress.finishValue(of: candidate.valueBytes)
      }
      summary.withoutSpace += max(deferred.count - Self.deferredMax, 0)
      deferred = Array(deferred.sorted { $0.valueBytes < $1.valueBytes }.prefix(Self.deferredMax))
    }
    for candidate in deferred {
      if await !foundEnoughSpace(rewriting: candidate.key) { summary.withoutSpace += 1 }
    }
    return summary
  }

  private mutating func foundEnoughSpace(rewriting key: Key) async -> Bool {
    do throws(StoreError) { try await rewrite(key) } catch {
      if case .full = error { return false }
      progress.report(PackingSelection.Problem(key, error))
    }
    return true
  }

  private mutating func rewrite(_ key: Key) async throws(StoreError) {
    guard let (place, name) = try selection.place(of: key), let value = try selection.open(name, in: place) else {
      return summary.changed += 1
    }
    let file = try directory.createFile()
    var newLabel: CompressedFileHeader?
    if value.compressionLabel == nil {
      newLabel = try await pack(value, into: file)
      guard newLabel != nil else { return summary.incompressible += 1 }
    } else {
      try await unpack(value, into: file)
    }
    file.startWriteBack(offset: 0, byteCount: 0)
    guard try await DecompressingReader(newLabel).checksum(of: file) == value.head.checksum else {
      throw .damaged(detail: "its bytes do not have the recorded checksum")
    }
    do throws(SystemError) {
      if newLabel != nil { try directory.raiseFormat() }
      guard try directory.replace(value, at: place, name, by: file) else { return summary.changed += 1 }
    } catch {
      throw StoreError(writing: error)
    }
    // These values are rarely read, so do not let them occupy the page cache.
    file.dropCached()
    summary.values += 1
    summary.bytes += value.head.byteCount
    summary.packedBytes += newLabel?.fileBytes ?? value.status.byteCount
  }

  /// Writes the compressed file and returns its label. Returns nil if compression saves too little.
  private func pack(_ value: borrowing StoredValue, into file: borrowing File) async throws(StoreError)
    -> CompressedFileHeader?
  {
    let (expectedBytes, readBytes) = try sampler.estimate(value)
    await progress.read(readBytes)
    guard let expectedBytes, let checksum = value.head.checksum else { return nil }
    try directory.checkFreeSpace(for: expectedBytes)
    value.file.expectSequentialReading()
    let valueBytes = value.head.byteCount
    let table = SeekTable(valueBytes: valueBytes)
    // The seek table grows with the value, so it is collected in a temporary file rather than in memory.
    let entries = try directory.createFile()
    var (end, entriesEnd) = (CompressedFileHeader.byteCount, 0)
    try append(table.header[...], to: entries, at: &entriesEnd)
    for number in 0..<table.frameCount {
      var frame: ArraySlice<UInt8> = []
      let count = try DecompressingReader(nil).read(value.file, table.content(ofFrame: number)) {
        frame = sampler.encoder.frame(of: $0)
      }
      try append(frame, to: file, at: &end)
      try append(table.entry(ofFrame: number, frameBytes: frame.count)[...], to: entries, at: &entriesEnd)
      guard PackingSampler.savesEnough(fileBytes: end + table.byteCount, valueBytes: valueBytes) else { return nil }
      await progress.rewrote(count)
    }
    try append(table.footer[...], to: entries, at: &entriesEnd)
    let label = CompressedFileHeader(valueBytes: valueBytes, framesEnd: end, checksum: checksum)
    for start in stride(from: 0, to: entriesEnd, by: ThreadBuffer.byteCount) {
      let piece = try DecompressingReader(nil).bytes(entries, start..<min(start + ThreadBuffer.byteCount, entriesEnd))
      try append(piece[...], to: file, at: &end)
    }
    try label.encoded.withBytes { bytes throws(StoreError) in try directory.write(bytes, to: file, at: 0) }
    return label
  }

  private func unpack(_ value: borrowing StoredValue, into file: borrowing File) async throws(StoreError) {
    guard let label = value.compressionLabel else { return }
    try directory.checkFreeSpace(for: label.valueBytes)
    let unpacker = Unpacker(label)
    var end = 0
    while end < label.valueBytes {
      let piece = try unpacker.piece(of: value.file, end..<label.valueBytes)
      try append(piece, to: file, at: &end)
      await progress.rewrote(piece.count)
    }
  }

  private func append(_ bytes: ArraySlice<UInt8>, to file: borrowing File, at end: inout Int) throws(StoreError) {
    let start = end
    try bytes.withBytes { bytes throws(StoreError) in try directory.write(bytes, to: file, at: start) }
    end += bytes.count
    guard start / Self.writeBackBytes != end / Self.writeBackBytes else { return }
    file.startWriteBack(offset: start / Self.writeBackBytes * Self.writeBackBytes, byteCount: Self.writeBackBytes)
  }
}
