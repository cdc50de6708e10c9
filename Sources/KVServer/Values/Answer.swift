import KVCore
import KVLinux
import KVReplica
import KVStore

/// The result of handling a request. Handlers only return it; the connection sends it through `AnswerSender`.
struct Answer: Sendable {
  let response: Response
  /// The source of the bytes that follow the response, if the response carries a value.
  let value: ValueSource
  /// The number of value bytes that were received with the request.
  let receivedBytes: Int

  init(_ response: Response, _ value: ValueSource = .bytes([]), receivedBytes: Int = 0) {
    (self.response, self.value, self.receivedBytes) = (response, value, receivedBytes)
  }

  /// The approximate memory that the answer occupies until the client has read it. Small values are not counted,
  /// because reads must continue however much memory other clients hold.
  var heldBytes: Int {
    if case .parts(let reading) = value { return reading.listBytes }
    // A text is held twice, because it is copied behind the response head.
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
  /// A small value in memory.
  case bytes([UInt8])
  /// A range of a local file.
  case file(Handoff<StoredValue>, Range<Int>)
  /// A range of a file on another disk of this host.
  case disk(DiskValue)
  /// A blob that is still being received here. It is sent in chunked encoding.
  case growing(Handoff<GrowingBlob>, from: Int)
  /// A value that another node has begun to send.
  case peer(RelayedValue)
  /// A cached value, which may still be being filled.
  case cache(CacheReading)
  /// The parts of a large value, on whichever hosts store them.
  case parts(PartsReading)
}
