import KVCore
import KVHTTP
import KVLinux
import KVReplica
import KVStore
import KVWire

extension LocalValues {
  /// Up to which size a value is read whole, where the page cache has it.
  private static let cachedBytesMax = 64 << 10

  /// What a value must be to be the answer.
  enum Claim: Sendable {
    /// Whatever lies here: this node alone decides about the key.
    case own
    /// A copy, the one that came with the upload; or without one any, as too few owners could be asked.
    case copy(VersionID?)

    /// What the answer says of where it comes from.
    fileprivate var consistency: ReadConsistency { if case .copy(nil) = self { .any } else { .majority } }

    /// Whether it may have to wait until the disk has it: what most owners hold is durable.
    fileprivate var mayBePending: Bool { if case .copy(_?) = self { false } else { true } }

    fileprivate func admits(_ value: borrowing StoredValue) -> Bool {
      guard case .copy(let upload?) = self else { return true }
      return value.attribute?.upload == upload
    }
  }

  /// Answers a GET or HEAD.
  nonisolated(nonsending) func get(_ request: ValueRequest) async throws(ExchangeError) -> Answer {
    guard let answer = try await answer(request, with: .own) else {
      throw .refused(.absent(request.operation, request.key))
    }
    return answer
  }

  /// Answers a GET or HEAD with what lies here; nil if that is nothing, or not what it must be. A value is opened, and what
  /// is known of it read, once.
  ///
  /// A small value that was read before, and that the page cache has, is read on the connection's thread: a change would cost
  /// more than the rest. All else is for the disk threads.
  nonisolated(nonsending) func answer(
    _ request: ValueRequest, with claim: Claim
  ) async throws(ExchangeError) -> Answer? {
    if let answer = try answerAgain(request, claim) { return answer }
    let openedAtNanoseconds = Instant.wallNanoseconds
    guard let opened = store.files.openCached(request.key) else {
      return try await answerFromDisk(nil, to: request, claim)
    }
    guard let answer = try Self.answerAtOnce(to: request, opened, nil, claim) else {
      if claim.admits(opened), request.options.range == nil, opened.head.byteCount > Self.cachedBytesMax {
        // Nothing is read before it is sent.
        return try self.answer(opened, to: request, claim)
      }
      return try await answerFromDisk(opened, to: request, claim)
    }
    store.files.keepOpen(opened, of: request.key, openedAt: openedAtNanoseconds)
    return answer
  }

  /// The answer with a value that was read again and again. Nothing of it is held when this returns: the last to close a file
  /// that was deleted waits for the disk, and a client may take long.
  private func answerAgain(_ request: ValueRequest, _ claim: Claim) throws(ExchangeError) -> Answer? {
    guard let kept = store.files.openAgain(request.key) else { return nil }
    return try Self.answerAtOnce(to: request, kept.value, kept.prepared, claim)
  }

  /// The answer, if it needs no disk.
  private static func answerAtOnce(
    to request: ValueRequest, _ value: borrowing StoredValue, _ prepared: PreparedValue?, _ claim: Claim
  ) throws(ExchangeError) -> Answer? {
    guard claim.admits(value) else { return nil }
    let (response, offsets) = try response(to: request, value, prepared?.head ?? value.head, claim)
    guard let offsets else { return Answer(response) }
    guard offsets.count <= cachedBytesMax,
      let bytes = prepared?.bytes(offsets) ?? value.cachedBytes(offsets)
    else { return nil }
    return Answer(response, .bytes(bytes))
  }

  /// The value goes along, to be closed there: the last to close one that was deleted meanwhile frees its space.
  private func answerFromDisk(
    _ opened: consuming StoredValue?, to request: ValueRequest, _ claim: Claim
  ) async throws(ExchangeError) -> Answer? {
    try await store.using(Handoff(opened)) { opened async throws(ExchangeError) in
      guard let value = try await open(request, claim, unless: opened), claim.admits(value) else { return nil }
      return try answer(value, to: request, claim)
    }
  }

  private func open(
    _ request: ValueRequest, _ claim: Claim, unless opened: consuming StoredValue?
  ) async throws(ExchangeError) -> StoredValue? {
    if let value = consume opened { return value }
    guard claim.mayBePending else {
      return try mappingStoreErrors(request) { () throws(StoreError) in try store.files.open(request.key) }
    }
    return try await mappingStoreErrors(request) { () async throws(StoreError) in
      try await store.openDurable(request.key)
    }
  }

  /// The answer with a value, as far as it is asked for. Inside `Store.using`, if that may be few bytes.
  func answer(
    _ value: consuming StoredValue, to request: ValueRequest, _ claim: Claim = .own
  ) throws(ExchangeError) -> Answer {
    let (response, offsets) = try Self.response(to: request, value, value.head, claim)
    guard let offsets else { return Answer(response) }
    guard offsets.count <= Self.cachedBytesMax else { return Answer(response, .file(Handoff(value), offsets)) }
    let bytes = try mappingStoreErrors(request) { () throws(StoreError) in
      try store.files.notingFailure(of: request.key) { () throws(StoreError) in try value.bytes(offsets) }
    }
    return Answer(response, .bytes(bytes))
  }

  /// The response, and which bytes of the value follow it. Only nodes are told the version: one that passes on a copy can have
  /// the rest from another owner, and one that has asked for the head can make a write depend on it.
  private static func response(
    to request: ValueRequest, _ value: borrowing StoredValue, _ head: ValueHead, _ claim: Claim
  ) throws(ExchangeError) -> (Response, Range<Int>?) {
    var head = head
    var namesVersion = request.operation == .head
    if case .copy = claim { (head.consistency, namesVersion) = (claim.consistency, true) }
    if namesVersion, request.isOfNode { head.upload = value.attribute?.upload }
    return try ReadOutcome.answer(to: request, head)
  }
}

extension ValueRequest {
  /// Whether the answer goes to a node, this one or another, and not to a client.
  var isOfNode: Bool { relayed != nil || options.isInternal }
}

extension ReadOutcome {
  /// What a GET or HEAD of a value that is there is answered with, and which of its bytes follow.
  static func answer(to request: ValueRequest, _ head: ValueHead) throws(ExchangeError) -> (Response, Range<Int>?) {
    let response = response(to: request, head, now: .now)
    if case .failure(let failure) = response { throw .refused(failure) }
    guard request.operation == .get, case .value(let head) = response else { return (response, nil) }
    return (response, head.offsets)
  }
}
