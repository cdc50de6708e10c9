import KVCore
import KVLinux
import KVReplica
import KVStore
import KVWire

/// An open value on one of this host's disks, whose reader must not wait for that disk.
///
/// Safe to send, since one task uses it at a time: a reader that has given a call up never uses it again.
final class DiskFile: @unchecked Sendable {
  private var value: StoredValue?
  private let reader: PlainReader
  private var readAhead = ReadAhead()
  /// Nil as long as the disk was not needed.
  private var readBehind: ReadBehind?
  private let visit: DiskVisit
  private let backgroundTasks: BackgroundTasks

  init(_ value: consuming StoredValue, _ visit: DiskVisit, _ backgroundTasks: BackgroundTasks) {
    value.file.expectSequentialReading()
    (reader, self.visit, self.backgroundTasks) = (PlainReader(value.label), visit, backgroundTasks)
    self.value = consume value
  }

  deinit {
    // The last to close a deleted file waits until its space is free. A cached one that has its name is closed here.
    guard let value = value.take() else { return }
    if readBehind == nil, (try? value.file.status())?.linkCount ?? 0 > 0 { return }
    let (file, store) = (Handoff(value), store)
    _ = backgroundTasks.spawn { await store.close(file) }
  }

  private var store: Store { visit.disk.files.own.store }

  /// Sends the first of those bytes by sendfile(2), as far as the page cache has them. Returns how many.
  func sendCached(_ offsets: Range<Int>, to stream: borrowing Stream) async throws(ExchangeError) -> Int {
    let value = takeValue()
    var sending = ValueSending(offsets, cachedTo: value.file.isInMemory ? offsets.upperBound : offsets.lowerBound)
    var failure: ExchangeError?
    do throws(ExchangeError) {
      while value.label == nil, sending.findsNextCached(in: value.file) {
        try await sending.sendNext(of: value.file, to: stream)
      }
    } catch {
      failure = error
    }
    self.value = consume value
    // If the file is at fault, `read` finds that too.
    if case .failed(let error)? = sending.failure, error.isDiskFault { failure = nil }
    if let failure { throw failure }
    return sending.offset - offsets.lowerBound
  }

  /// Reads those plain bytes on the disk's threads. `rest` are all that are still wanted.
  func read(_ offsets: Range<Int>, of rest: Range<Int>) async -> Result<[UInt8], StoreError> {
    readBehind = readBehind ?? ReadBehind(offsets: rest, memoryBytes: Process.memoryBytes)
    return await store.using(Handoff(takeValue())) { value in
      if value.label == nil {
        readAhead.advance(in: value.file, to: rest)
        if let passed = readBehind?.advanced(to: rest.lowerBound) { value.file.dropCached(passed) }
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
