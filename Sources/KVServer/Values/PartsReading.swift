import KVCore
import KVHTTP
import KVReplica
import KVWire

/// A byte range of a value that is stored in parts. The parts are fetched one at a time as they are sent.
final class PartsReading: Sendable {
  let offsets: Range<Int>
  private let values: ValueService
  private let subject: String
  /// The key that holds the part list.
  private let key: Key
  private let parts: [ValuePart]
  private let first: ValueSource

  /// Opens the first part, so that a failure can still be reported to the client in the response. `offsets` must not be
  /// empty.
  init(
    _ offsets: Range<Int>, of list: PartList, listedAt key: Key, about subject: String, _ values: ValueService
  )
    async throws(ExchangeError)
  {
    let parts = list.parts.filter { $0.offsets.overlaps(offsets) }
    first = try await Self.open(parts[0], offsets, key, subject, values)
    (self.offsets, self.values, self.subject, self.parts) = (offsets, values, subject, parts)
    self.key = key
  }

  /// How much memory the list of the parts takes.
  var listBytes: Int { parts.capacity * MemoryLayout<ValuePart>.stride }

  /// Sends the range. May be called only once.
  func send(to stream: borrowing Stream, by sender: AnswerSender) async throws(ExchangeError) {
    _ = try await sender.send(first, to: stream)
    for part in parts.dropFirst() {
      let source: ValueSource
      do throws(ExchangeError) { source = try await Self.open(part, offsets, key, subject, values) } catch {
        guard case .refused(let failure) = error else { throw error }
        throw .broken(reason: failure.message)
      }
      _ = try await sender.send(source, to: stream)
    }
  }

  private static func open(
    _ part: ValuePart, _ offsets: Range<Int>, _ key: Key, _ subject: String, _ values: ValueService
  ) async throws(ExchangeError) -> ValueSource {
    let (wanted, start) = (part.offsets.clamped(to: offsets), part.offsets.lowerBound)
    let inPart = wanted.lowerBound - start..<wanted.upperBound - start
    var request = ValueRequest(.get, part.name.key)
    // Any copy will do, because the checksum in the list shows whether it is the right one.
    request.consistency = .any
    request.options.range = "bytes=\(inPart.lowerBound)-\(inPart.upperBound - 1)"
    let what = "\(subject): its part at byte \(start)"
    let answer: Answer?
    do throws(ExchangeError) { answer = try await values.answerIfPresent(request) } catch {
      guard case .refused(let failure) = error else { throw error }
      if failure.kind == .storeFailed { values.listing.incomplete.suspect(key) }
      throw .refused(Failure(failure.kind, "\(what) cannot be read: \(failure.message)"))
    }
    guard let answer, case .value(let head) = answer.response, head.offsets == inPart, part.isDescribed(by: head)
    else {
      values.listing.incomplete.suspect(key)
      throw .refused(Failure(.storeFailed, "\(what) is missing; kvctl where names its hosts"))
    }
    return answer.value
  }
}

extension ValueService {
  /// The sender for this service's answers.
  var sender: AnswerSender { AnswerSender(local: local, relay: relay) }
}
