import KVCore
import KVLinux
import KVReplica
import KVStore
import KVWire

/// An open value on one of this host's disks, for a reader that must not block on that disk.
///
/// The class is safe to send because only one task uses it at a time: a reader that has abandoned a call never uses the
/// file again.
final class DiskFile: @unchecked Sendable {
  private var value: StoredValue?
  private let reader: DecompressingReader
  private var readAhead = ReadAhead()
  /// Nil until the first read on the disk's threads.
  private var readBehind: PageCacheDropBehind?
  private let store: Store
  /// Keeps a disk of `Disks=` from being released. Nil for the data directory.
  private let visit: DiskRequestGuard?
  private let backgroundTasks: BackgroundTasks

  init(_ value: consuming StoredValue, in store: Store, _ visit: DiskRequestGuard?, _ backgroundTasks: BackgroundTasks)
  {
    self.store = store
    value.file.expectSequentialReading()
    (reader, self.visit, self.backgroundTasks) = (DecompressingReader(value.compressionLabel), visit, backgroundTasks)
    self.value = consume value
  }

  deinit {
    // The last close of a deleted file blocks until its space is freed, so only a cached file that is still linked is
    // closed on this thread.
    guard let value = value.take() else { return }
    if readBehind == nil, (try? value.file.status())?.linkCount ?? 0 > 0 { return }
    let (file, store) = (Handoff(value), store)
    _ = backgroundTasks.spawn { await store.close(file) }
  }

  var isInService: Bool { store.isInService }

  /// Sends the start of `offsets` with sendfile(2), as far as it is in the page cache. Returns the number of bytes
  /// sent.
  func sendCached(_ offsets: Range<Int>, to stream: borrowing Stream) async throws(ExchangeError) -> Int {
    let value = takeValue()
    var sending = ValueSending(offsets, of: value.file)
    var failure: ExchangeError?
    do throws(ExchangeError) {
      while isInService, value.compressionLabel == nil, sending.checkNextIsCached(in: value.file) {
        try await sending.sendNext(of: value.file, to: stream)
      }
    } catch {
      failure = error
    }
    self.value = consume value
    // A disk fault is not thrown here, because `read` will encounter it too.
    if sending.hasDiskFault { failure = nil }
    if let failure { throw failure }
    return sending.offset - offsets.lowerBound
  }

  /// Reads the uncompressed bytes `offsets` on the disk's threads. `rest` is the whole range that remains to be read.
  func read(_ offsets: Range<Int>, of rest: Range<Int>) async -> Result<[UInt8], StoreError> {
    readBehind = readBehind ?? PageCacheDropBehind(offsets: rest, memoryBytes: Process.memoryBytes)
    return await store.runOutgoingTransfer(Handoff(takeValue())) { value in
      if value.compressionLabel == nil {
        readAhead.advance(in: value.file, to: rest)
        if let passed = readBehind?.rangeToDropAfterAdvancing(to: rest.lowerBound) { value.file.dropCached(passed) }
      }
      let outcome: Result<[UInt8], StoreError>
      do throws(StoreError) { outcome = .success(try reader.bytes(value.file, offsets)) } catch {
        store.files.readFailures.note(error, of: value.key)
        outcome = .failure(error)
      }
      self.value = consume value
      return outcome
    }
  }

  private func takeValue() -> StoredValue {
    guard let value = value.take() else { preconditionFailure("two tasks use one file") }
    return value
  }
}
