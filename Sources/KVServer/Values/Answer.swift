import KVCore
import KVLinux
import KVReplica
import KVStore

/// What a request comes to. Nothing of it has been sent: that is the connection's affair (`AnswerSender`).
struct Answer: Sendable {
  let response: Response
  /// The bytes that follow it, where it is a value.
  let value: ValueSource
  /// How many bytes of a value came with the request.
  let receivedBytes: Int

  init(_ response: Response, _ value: ValueSource = .bytes([]), receivedBytes: Int = 0) {
    (self.response, self.value, self.receivedBytes) = (response, value, receivedBytes)
  }

  /// About how much memory it holds until the client has read it. Small values are left out: reads must go on whatever other
  /// clients hold.
  var heldBytes: Int {
    if case .parts(let reading) = value { return reading.listBytes }
    // A text is held a second time behind its head.
    return switch response {
    case .json(let bytes), .message(let bytes), .written(_, let bytes): 2 * bytes.count
    case .document(let bytes, _): bytes.count
    case .text(let text): 2 * text.utf8.count
    case .stored, .value, .notModified, .rangeNotSatisfiable, .deleted, .methods, .failure: 0
    }
  }
}

/// Where the bytes of a value come from.
enum ValueSource: Sendable {
  /// Memory, as few as there are.
  case bytes([UInt8])
  /// Those of a file here.
  case file(Handoff<StoredValue>, Range<Int>)
  /// Those of a file on another disk of this host.
  case disk(DiskValue)
  /// A blob that is still arriving here, in chunks.
  case growing(Handoff<GrowingBlob>, from: Int)
  /// Another node, which has begun to send them.
  case peer(RelayedValue)
  /// The cache, which may still be getting them.
  case cache(CacheReading)
  /// The parts of a value, wherever they lie.
  case parts(PartsReading)
}
