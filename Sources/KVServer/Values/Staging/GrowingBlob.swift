import KVCore
import KVHTTP
import KVLinux
import KVReplica
import KVWire
import Synchronization

/// A staged blob whose bytes are still arriving. Owners that follow this one read them from its file.
final class GrowingBlob: Sendable {
  private enum Phase { case growing, complete, abandoned }

  private struct State {
    var byteCount = 0
    var phase = Phase.growing
  }

  private let shared: SharedFile
  private let state = Mutex(State())
  private let growthEvent = Event()

  fileprivate init(_ file: SharedFile) { shared = file }

  /// Publishes the file's current length.
  func grow(to byteCount: Int) {
    state.withLock { $0.byteCount = byteCount }
    growthEvent.signal()
  }

  /// Marks the blob as complete or abandoned. Only the first call has an effect.
  func end(isComplete: Bool) {
    state.withLock { if $0.phase == .growing { $0.phase = isComplete ? .complete : .abandoned } }
    growthEvent.signal()
  }

  /// Sends the bytes from `start` in chunked encoding as they arrive, and returns their count. Must run on the disk's
  /// threads.
  func send(from start: Int, to stream: borrowing Stream) async throws(ExchangeError) -> Int {
    var offset = start
    while true {
      let hasNews = await growthEvent.wait(until: .after(stream.idleTimeout)) {
        state.withLock { $0.byteCount > offset || $0.phase != .growing }
      }
      let (end, phase) = state.withLock { ($0.byteCount, $0.phase) }
      guard hasNews, phase != .abandoned else { throw .broken(reason: "the value has stopped arriving") }
      do throws(StreamError) {
        let lead = offset == start ? [] : ChunkHead.chunkEnd
        guard end > offset else {
          try await stream.send(lead + ChunkHead.lastChunk)
          return offset - start
        }
        try await stream.send(lead + ChunkHead.encoded(byteCount: end - offset), more: true)
        try await send(&offset, upTo: end, to: stream)
      } catch {
        throw .broken(reason: "the next owner does not take the value: \(error)")
      }
      guard offset == end else { throw .broken(reason: "the staged file ends at \(offset) of \(end) bytes") }
    }
  }

  private func send(_ offset: inout Int, upTo end: Int, to stream: borrowing Stream) async throws(StreamError) {
    var turn = TimeSlice()
    while offset < end {
      switch try stream.sendNow(shared.file, at: &offset, bytesMax: end - offset) {
      case .end: return
      case .wouldBlock: try await stream.wait(.writable, urgency: .bulk)
      case .moved(let count): await turn.moved(count)
      }
    }
  }
}

/// The growing blobs of one disk. Each belongs to a request, so their number is bounded.
final class GrowingBlobs: Sendable {
  private let blobs = Mutex<[BlobID: GrowingBlob]>([:])

  subscript(id: BlobID) -> GrowingBlob? { blobs.withLock { $0[id] } }

  /// Registers a blob. The caller must call `remove` once the blob is sealed or abandoned.
  func add(_ id: BlobID, in file: SharedFile) -> GrowingBlob {
    let blob = GrowingBlob(file)
    blobs.withLock { $0.updateValue(blob, forKey: id) }?.end(isComplete: false)
    return blob
  }

  /// Removes a blob, unless a later attempt to stage it has taken its place.
  func remove(_ blob: GrowingBlob, _ id: BlobID) {
    blobs.withLock { if $0[id] === blob { $0[id] = nil } }
    blob.end(isComplete: false)
  }
}
