import KVCore
import KVHTTP
import KVLinux
import KVReplica
import KVWire
import Synchronization

/// A staged blob whose bytes are still arriving. The next owner of a chain reads them from its file.
final class GrowingBlob: Sendable {
  private enum Phase { case growing, complete, abandoned }

  private struct State {
    var byteCount = 0
    var phase = Phase.growing
    var reader: (offset: Int, movedAt: Instant)?
  }

  /// How far the writer may run ahead of a reader, which would otherwise finish long after the other owners. With a
  /// much smaller limit, the sender would blame this owner for a slow reader before it has dissolved the chain.
  private static let leadBytesMax = 32 << 20
  /// How long each piece waits for a lagging reader. The sender must see a slow chain, not a silent owner.
  private static let pieceWaitMax = Duration.milliseconds(100)
  /// The writer does not wait for a reader that has read nothing for this long.
  private static let stallMax = Duration.milliseconds(500)

  private let shared: SharedFile
  private let state = Mutex(State())
  private let growthEvent = Event()
  private let readEvent = Event()

  fileprivate init(_ file: SharedFile) { shared = file }

  /// Publishes the file's current length, and waits briefly if the reader is far behind.
  nonisolated(nonsending) func grow(to byteCount: Int) async {
    state.withLock { $0.byteCount = byteCount }
    growthEvent.signal()
    _ = await readEvent.wait(until: .after(Self.pieceWaitMax)) {
      guard let reader = state.withLock({ $0.reader }) else { return true }
      return byteCount - reader.offset <= Self.leadBytesMax || Instant.now.since(reader.movedAt) > Self.stallMax
    }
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
    defer { state.withLock { $0.reader = nil } }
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
      case .moved(let count):
        state.withLock { [offset] in $0.reader = (offset, .now) }
        readEvent.signal()
        await turn.moved(count)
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

  func remove(_ id: BlobID) { blobs.withLock { $0.removeValue(forKey: id) }?.end(isComplete: false) }
}
