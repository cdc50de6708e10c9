import KVCore
import KVHTTP
import KVLinux

/// Reads message heads from a stream: requests from clients and monitors, and responses from other nodes.
package struct HeadReader {
  /// The time limit for receiving a head.
  package enum HeadTimeout: Sendable {
    /// The whole head must arrive within this time from now.
    case whole(Duration)
    /// The whole head must arrive within this time from its first byte. The wait for the first byte is limited by
    /// `pauseMax`, or by default by the stream's idle timeout, and ends when the process stops.
    case fromFirstByte(Duration, pauseMax: Duration? = nil)
  }

  /// The maximum number of bytes per read.
  private static let readBytes = 16 * 1024

  /// Lets another task interrupt the reading.
  private let interrupter: Interrupter?

  package init(interrupter: Interrupter? = nil) { self.interrupter = interrupter }

  /// Reads until `parse` finds a head at the start of the unread bytes. `parse` must then consume the head and return
  /// true. Returns false if the stream ends first; any unread bytes are then an incomplete head.
  nonisolated(nonsending) package func head(
    from stream: inout Stream, within patience: HeadTimeout, parse: (inout Stream) -> Bool
  ) async throws(StreamError) -> Bool {
    var deadline: Instant?
    var pauseEnd: Instant?
    switch patience {
    case .whole(let span): deadline = .after(span)
    case .fromFirstByte(_, let pauseMax): pauseEnd = pauseMax.map { .after($0) }
    }
    while true {
      if !stream.unread.isEmpty {
        if parse(&stream) { return true }
        if deadline == nil, case .fromFirstByte(let span, _) = patience { deadline = .after(span) }
      }
      let isBetween = deadline == nil
      guard
        try await stream.fill(
          bytesMax: Self.readBytes, until: deadline ?? pauseEnd, interruptible: isBetween, by: interrupter)
      else { return false }
    }
  }

  /// Reads the next HTTP request head. Returns nil if the stream ends first.
  nonisolated(nonsending) package func request(
    from stream: inout Stream, within patience: HeadTimeout
  ) async throws(StreamError) -> Result<HTTPRequestHead, HTTPSyntaxError>? {
    var found: Result<HTTPRequestHead, HTTPSyntaxError>?
    _ = try await head(from: &stream, within: patience) { stream in
      found = stream.takeRequestHead()
      return found != nil
    }
    return found
  }

  /// Reads the next HTTP response head. Returns nil if the stream ends first.
  nonisolated(nonsending) package func response(
    from stream: inout Stream, within patience: HeadTimeout
  ) async throws(StreamError) -> Result<HTTPResponseHead, HTTPSyntaxError>? {
    var found: Result<HTTPResponseHead, HTTPSyntaxError>?
    _ = try await head(from: &stream, within: patience) { stream in
      found = stream.takeResponseHead()
      return found != nil
    }
    return found
  }
}

extension Stream {
  /// Parses and consumes a request head from the unread bytes. Returns nil if the head is incomplete.
  package mutating func takeRequestHead(
    limits: HTTPHeadLimits = .forClientRequests
  ) -> Result<HTTPRequestHead, HTTPSyntaxError>? {
    do throws(HTTPSyntaxError) {
      guard case .head(let head, let byteCount) = try HTTPRequestHead.parse(unread.span, limits: limits) else {
        return nil
      }
      dropUnread(byteCount)
      return .success(head)
    } catch {
      return .failure(error)
    }
  }

  /// Parses and consumes a response head from the unread bytes. Returns nil if the head is incomplete.
  package mutating func takeResponseHead() -> Result<HTTPResponseHead, HTTPSyntaxError>? {
    do throws(HTTPSyntaxError) {
      guard case .head(let head, let byteCount) = try HTTPResponseHead.parse(unread.span) else { return nil }
      dropUnread(byteCount)
      return .success(head)
    } catch {
      return .failure(error)
    }
  }
}
