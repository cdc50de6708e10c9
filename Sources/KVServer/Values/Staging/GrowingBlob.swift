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

  /// How far the writer may run ahead of a reader, which would otherwise end long after the others. With much less, the
  /// sender would hold a slow reader's time against this owner before it has dissolved the chain.
  private static let leadBytesMax = 32 << 20
  /// How long one piece waits for it. The sender must find the chain slow, and not this owner silent.
  private static let pieceWaitMax = Duration.milliseconds(100)
  /// A reader that has taken nothing for so long is not waited for.
  private static let stallMax = Duration.milliseconds(500)

  private let shared: SharedFile
  private let state = Mutex(State())
  private let growth = Event()
  private let reading = Event()

  fileprivate init(_ file: SharedFile) { shared = file }

  /// Says how long the file is by now, and waits a moment if its reader is far behind.
  nonisolated(nonsending) func grow(to byteCount: Int) async {
    state.withLock { $0.byteCount = byteCount }
    growth.signal()
    _ = await reading.wait(until: .after(Self.pieceWaitMax)) {
      guard let reader = state.withLock({ $0.reader }) else { return true }
      return byteCount - reader.offset <= Self.leadBytesMax || Instant.now.since(reader.movedAt) > Self.stallMax
    }
  }

  /// Only the first call counts.
  func end(isComplete: Bool) {
    state.withLock { if $0.phase == .growing { $0.phase = isComplete ? .complete : .abandoned } }
    growth.signal()
  }

  /// Sends the bytes from an offset on, in chunks, and returns how many. On the disk's threads.
  func send(from start: Int, to stream: borrowing Stream) async throws(ExchangeError) -> Int {
    var offset = start
    defer { state.withLock { $0.reader = nil } }
    while true {
      let hasNews = await growth.wait(until: .after(stream.idleTimeout)) {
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
        reading.signal()
        await turn.moved(count)
      }
    }
  }
}

/// The `GrowingBlob`s of one disk. Each belongs to a request, which limits their number.
final class GrowingBlobs: Sendable {
  private let blobs = Mutex<[VersionID: GrowingBlob]>([:])

  subscript(id: VersionID) -> GrowingBlob? { blobs.withLock { $0[id] } }

  /// `remove` must follow, once the blob is sealed or given up.
  func add(_ id: VersionID, in file: SharedFile) -> GrowingBlob {
    let blob = GrowingBlob(file)
    blobs.withLock { $0.updateValue(blob, forKey: id) }?.end(isComplete: false)
    return blob
  }

  func remove(_ id: VersionID) { blobs.withLock { $0.removeValue(forKey: id) }?.end(isComplete: false) }
}
