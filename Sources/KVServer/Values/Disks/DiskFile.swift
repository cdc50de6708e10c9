import KVCore
import KVLinux
import KVReplica
import KVStore
import KVWire

/// An open value on one of this host's disks, whose reader must not wait for that disk.
///
/// Safe to send, since one task uses it at a time: a reader that has given a call up never uses it again.
final class DiskFile: @unchecked Sendable {
  let isPacked: Bool
  let isInMemory: Bool
  private var value: StoredValue?
  private let reader: PlainReader
  private var readAhead = ReadAhead()
  private let visit: DiskVisit
  private let backgroundTasks: BackgroundTasks

  init(_ value: consuming StoredValue, _ visit: DiskVisit, _ backgroundTasks: BackgroundTasks) {
    value.file.expectSequentialReading()
    (isPacked, isInMemory, reader) = (value.label != nil, value.file.isInMemory, PlainReader(value.label))
    (self.visit, self.backgroundTasks) = (visit, backgroundTasks)
    self.value = consume value
  }

  deinit {
    // The last to close a deleted file waits until its space is free.
    guard let value = value.take(), (try? value.file.status())?.linkCount ?? 0 == 0 else { return }
    let (file, store) = (Handoff(value), store)
    _ = backgroundTasks.spawn { await store.close(file) }
  }

  private var store: Store { visit.disk.sender.own.store }

  /// Sends bytes for as long as the page cache has them. Returns the error if the file cannot be read.
  func sendCached(_ sending: inout ValueSending, to stream: borrowing Stream) async throws(ExchangeError) -> StoreError?
  {
    let value = takeValue()
    let key = value.key
    var failure: ExchangeError?
    do throws(ExchangeError) {
      while sending.findsNextCached(in: value.file) { try await sending.sendNext(of: value.file, to: stream) }
    } catch {
      failure = error
    }
    self.value = consume value
    guard let failure else { return nil }
    guard case .failed(let error)? = sending.failure, StoreError.failed(error).isDiskFault else { throw failure }
    store.readFailures.note(.failed(error), of: key)
    return .failed(error)
  }

  /// Reads the first of those plain bytes on the disk's threads, at least one. `rest` are all that are still wanted.
  func read<Outcome>(_ offsets: Range<Int>, of rest: Range<Int>, _ use: (RawSpan) -> Outcome) async
    -> Result<Outcome, StoreError>
  {
    await store.using(Handoff(takeValue())) { value in
      var outcome = Result<Outcome, StoreError>.failure(
        .damaged(detail: "the file ends at \(offsets.lowerBound) bytes"))
      if !isPacked { readAhead.advance(in: value.file, to: rest) }
      do throws(StoreError) {
        _ = try reader.read(value.file, offsets) { if !$0.isEmpty { outcome = .success(use($0)) } }
      } catch {
        store.readFailures.note(error, of: value.key)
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
