import KVCore
import KVHTTP
import KVLinux
import KVReplica
import KVStore
import KVWire

extension LocalValues {
  /// The maximum number of bytes that are read into memory at once instead of being streamed from the file.
  private static let cachedBytesMax = 64 << 10

  /// The condition that the locally stored value must meet to be served.
  enum CopyRequirement: Sendable {
    /// Any stored value, because this node decides about the key alone.
    case own
    /// The copy with the given blob ID. Without an ID, any copy is accepted, because too few owners could be reached.
    case copy(BlobID?)

    /// The consistency that the response reports.
    fileprivate var consistency: ReadConsistency { if case .copy(nil) = self { .any } else { .majority } }

    /// Whether the read may have to wait until the value is durable. A value that a majority of owners hold already is.
    fileprivate var mayBePending: Bool { if case .copy(_?) = self { false } else { true } }

    fileprivate func admits(_ value: borrowing StoredValue) -> Bool {
      guard case .copy(let upload?) = self else { return true }
      return value.attribute?.blob == upload
    }
  }

  /// Serves a GET or HEAD of a key that this node decides about alone.
  nonisolated(nonsending) func get(_ request: ValueRequest) async throws(ExchangeError) -> Answer {
    guard let answer = try await answer(request, with: .own) else {
      throw .refused(.absent(request.operation, request.key))
    }
    return answer
  }

  /// Serves a GET or HEAD from the local store. Returns nil if there is no value or it does not satisfy `claim`. The
  /// value is opened, and its metadata read, only once.
  ///
  /// A small value that was read before and is in the page cache is read on the connection's thread, because switching
  /// threads would cost more than the read. All other reads run on the disk threads.
  nonisolated(nonsending) func answer(
    _ request: ValueRequest, with claim: CopyRequirement
  ) async throws(ExchangeError) -> Answer? {
    if let answer = try answerFromOpenFile(request, claim) { return answer }
    if request.operation == .head, case .copy(let blob?) = claim,
      let head = store.files.cachedHead(of: request.key, chosen: blob)
    {
      return Answer(try Self.response(to: request, blob, head, claim).0)
    }
    let openedAtNanoseconds = Instant.wallNanoseconds
    guard let opened = store.files.openCached(request.key) else {
      return try await answerFromDisk(nil, to: request, claim)
    }
    guard let answer = try Self.answerWithoutDiskIO(to: request, opened, nil, claim) else {
      if claim.admits(opened), request.options.range == nil, opened.head.byteCount > Self.cachedBytesMax {
        // No bytes are read until the answer is sent, so the disk threads are not needed yet.
        return try self.answer(opened, to: request, claim)
      }
      return try await answerFromDisk(opened, to: request, claim)
    }
    store.files.keepOpen(opened, of: request.key, openedAt: openedAtNanoseconds)
    return answer
  }

  /// Serves a frequently read value whose file is kept open. The answer holds no reference to the file, because the
  /// last close of a deleted file waits for the disk, and a client may be slow.
  private func answerFromOpenFile(_ request: ValueRequest, _ claim: CopyRequirement) throws(ExchangeError) -> Answer? {
    guard let kept = store.files.cachedOpenValue(request.key) else { return nil }
    return try Self.answerWithoutDiskIO(to: request, kept.value, kept.prepared, claim)
  }

  /// Returns the answer if it can be made without disk I/O, and nil otherwise.
  private static func answerWithoutDiskIO(
    to request: ValueRequest, _ value: borrowing StoredValue, _ prepared: PreparedValue?, _ claim: CopyRequirement
  ) throws(ExchangeError) -> Answer? {
    guard claim.admits(value) else { return nil }
    let (response, offsets) = try response(to: request, value.attribute?.blob, prepared?.head ?? value.head, claim)
    guard let offsets else { return Answer(response) }
    guard offsets.count <= cachedBytesMax,
      let bytes = prepared?.bytes(offsets) ?? value.cachedBytes(offsets)
    else { return nil }
    return Answer(response, .bytes(bytes))
  }

  /// Serves the request on the disk threads. An already opened value is closed there too, because the last close of a
  /// deleted file blocks while its space is freed.
  private func answerFromDisk(
    _ opened: consuming StoredValue?, to request: ValueRequest, _ claim: CopyRequirement
  ) async throws(ExchangeError) -> Answer? {
    try await store.runOutgoingTransfer(Handoff(opened)) { opened async throws(ExchangeError) in
      guard let value = try await open(request, claim, unless: opened), claim.admits(value) else { return nil }
      return try answer(value, to: request, claim)
    }
  }

  private func open(
    _ request: ValueRequest, _ claim: CopyRequirement, unless opened: consuming StoredValue?
  ) async throws(ExchangeError) -> StoredValue? {
    if let value = consume opened { return value }
    guard claim.mayBePending else {
      return try mappingStoreErrors(request) { () throws(StoreError) in try store.files.open(request.key) }
    }
    return try await mappingStoreErrors(request) { () async throws(StoreError) in
      try await store.openDurable(request.key)
    }
  }

  /// Returns the answer with the requested range of `value`. A small range is read at once, so the call must be inside
  /// `Store.runOutgoingTransfer` if the range may be small.
  func answer(
    _ value: consuming StoredValue, to request: ValueRequest, _ claim: CopyRequirement = .own
  ) throws(ExchangeError) -> Answer {
    let (response, offsets) = try Self.response(to: request, value.attribute?.blob, value.head, claim)
    guard let offsets else { return Answer(response) }
    guard offsets.count <= Self.cachedBytesMax else { return Answer(response, .file(Handoff(value), offsets)) }
    let bytes = try mappingStoreErrors(request) { () throws(StoreError) in
      try store.files.notingFailure(of: request.key) { () throws(StoreError) in try value.bytes(offsets) }
    }
    return Answer(response, .bytes(bytes))
  }

  /// Returns the response and the range of the value that follows it. Only nodes receive the blob ID: a node that
  /// relays a copy needs it to fetch the rest from another owner, and a node that requested the head can make a write
  /// conditional on it.
  private static func response(
    to request: ValueRequest, _ blob: BlobID?, _ head: ValueHead, _ claim: CopyRequirement
  ) throws(ExchangeError) -> (Response, Range<Int>?) {
    var head = head
    var namesVersion = request.operation == .head
    if case .copy = claim { (head.consistency, namesVersion) = (claim.consistency, true) }
    if namesVersion, request.isFromNode { head.blob = blob }
    return try ReadOutcome.answer(to: request, head)
  }
}

extension ValueRequest {
  /// Whether the answer goes to a node, this one or another, and not to a client.
  var isFromNode: Bool { relayMark != nil || options.isInternal }
}

extension ReadOutcome {
  /// Returns the response to a GET or HEAD of an existing value, and the range of bytes that follows the response.
  static func answer(to request: ValueRequest, _ head: ValueHead) throws(ExchangeError) -> (Response, Range<Int>?) {
    let response = response(to: request, head, now: .now)
    if case .failure(let failure) = response { throw .refused(failure) }
    guard request.operation == .get, case .value(let head) = response else { return (response, nil) }
    return (response, head.offsets)
  }
}
