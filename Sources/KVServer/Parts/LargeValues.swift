import KVCluster
import KVCore
import KVHTTP
import KVLinux
import KVReplica

/// Values as clients see them. `ValueService` stores one file per key; this layer stores a value that is too large for
/// one file in parts, and stores the part list under its key. Requests about all other values pass through unchanged.
///
/// This type is a class because every connection shares it.
final class LargeValues: ValueAnswering {
  let singleFiles: ValueService
  let hosts: ClusterStatus
  let quotaLedger: QuotaLedger

  init(singleFiles: ValueService, hosts: ClusterStatus, quotaLedger: QuotaLedger) {
    (self.singleFiles, self.hosts, self.quotaLedger) = (singleFiles, hosts, quotaLedger)
  }

  var current: CurrentCluster { singleFiles.current }

  /// Executes a request about a value. If `isAdmitted` is true, quotas are not checked.
  nonisolated(nonsending) func answer(
    _ request: ValueRequest, _ route: Topology.Route, _ cluster: Cluster, _ body: inout RequestBody,
    isAdmitted: Bool = false
  ) async throws(ExchangeError) -> Answer {
    // The parts of a composed value have already been charged to the quota.
    if !cluster.prefixQuotas.isEmpty, !isAdmitted, !request.options.isComposed, let claim = claim(for: request) {
      return try await put(request, within: claim, &body)
    }
    if Self.mayInvolveParts(request, cluster) { return try await write(request, cluster, &body) }
    let answer = try await singleFiles.answer(request, route, cluster, &body)
    guard request.relayMark == nil, answer.isPartList else { return answer }
    return try await read(request, listedIn: answer)
  }

  nonisolated(nonsending) func answer(_ request: ValueRequest, _ body: inout RequestBody) async throws(ExchangeError)
    -> Answer
  {
    let cluster = current.value
    let route = cluster.topology.route(request.key.slot, relayedBy: nil, about: request.subject)
    return try await answer(request, route, cluster, &body)
  }

  func answerAdmitted(_ request: ValueRequest, _ body: inout RequestBody) async throws(ExchangeError) -> Answer {
    let cluster = current.value
    return try await answer(request, cluster.route(request), cluster, &body, isAdmitted: true)
  }

  /// Returns a page of a listing. For a client, a value in parts is listed as the whole value, not as its part list.
  func list(_ request: ListRequest, _ cluster: Cluster) async throws(ExchangeError) -> ListPage {
    let page = try await singleFiles.list(request, cluster)
    return request.relayMark == nil ? page.withWholeValues : page
  }

  /// Returns whether a write may involve parts and so needs the slow path. A relayed write needs it only if its length
  /// is unknown.
  private static func mayInvolveParts(_ request: ValueRequest, _ cluster: Cluster) -> Bool {
    guard request.operation == .put else {
      return request.operation == .delete && request.relayMark == nil && !request.preconditions.isEmpty
    }
    let options = request.options
    guard request.relayMark == nil else { return request.valueBytes == nil && options.blob == nil }
    let isSmall =
      request.valueBytes ?? .max <= min(cluster.configuration.cluster.splitAboveBytes, PartSize.splitBytesMin)
    return !isSmall || !request.preconditions.isEmpty || options.isComposed || options.requiredFreeBytes != nil
      || options.fields.hasReservedType
  }

  /// Serves a GET or HEAD of a key whose value is labelled as a part list.
  private func read(_ request: ValueRequest, listedIn answer: Answer) async throws(ExchangeError) -> Answer {
    guard case .value(let head) = answer.response, let whole = head.wholeValueHead else { throw Self.damaged(request) }
    let content =
      request.operation == .get ? try await content(of: answer, request) : try? await content(of: head, request)
    if case .plain(let bytes) = content {
      let response = ReadOutcome.response(to: request, plain: head, now: .now)
      if case .failure(let failure) = response { throw .refused(failure) }
      guard request.operation == .get, case .value(let sent) = response else { return Answer(response) }
      return Answer(response, .bytes(Array(bytes[sent.offsets])))
    }
    let (response, offsets) = try ReadOutcome.answer(to: request, whole)
    guard let offsets, !offsets.isEmpty, case .list(let list) = content else { return Answer(response) }
    let reading = try await PartsReading(offsets, of: list, listedAt: request.key, about: request.subject, singleFiles)
    return Answer(response, .parts(reading))
  }

  /// Returns the part list that a key holds and its head, or nil if the key holds no list. Fails if that cannot be
  /// determined.
  func partList(of key: Key) async throws(ExchangeError) -> (list: PartList, head: ValueHead)? {
    var request = ValueRequest(.get, key)
    (request.consistency, request.options.isInternal) = (.majority, true)
    // A list is sent whole whatever the range, and of any other value one byte is enough.
    request.options.range = "bytes=0-0"
    guard let answer = try await singleFiles.answerIfPresent(request), case .value(let head) = answer.response else {
      return nil
    }
    if answer.isPartList, case .list(let list) = try await content(of: answer, request) { return (list, head) }
    guard head.checksum == nil, head.byteCount <= PartList.encodedBytesMax else { return nil }
    throw .refused(Failure(.storeFailed, "\(request.subject): its file has no attributes, and may be a list of parts"))
  }

  /// The content of a value that is labelled as a list.
  private enum Content {
    case list(PartList)
    /// A client's own bytes, which a release without parts stored with that Content-Type.
    case plain([UInt8])
  }

  /// Fetches the content of the value that `head` describes. Returns nil if the key has been written since.
  private func content(of head: ValueHead, _ request: ValueRequest) async throws(ExchangeError) -> Content? {
    var get = ValueRequest(.get, request.key)
    (get.consistency, get.options.range) = (request.consistency, "bytes=0-0")
    let answer = try await singleFiles.answer(get)
    guard answer.isPartList, case .value(let present) = answer.response, present.checksum == head.checksum
    else { return nil }
    return try await content(of: answer, request)
  }

  private func content(of answer: Answer, _ request: ValueRequest) async throws(ExchangeError) -> Content {
    guard case .value(let head) = answer.response,
      let bytes = try await singleFiles.bytes(of: answer, to: request, max: PartList.encodedBytesMax)
    else { throw Self.damaged(request) }
    guard PartList.hasMagicPrefix(bytes) else { return .plain(bytes) }
    guard let list = PartList(parsing: bytes), list.byteCount == head.wholeValueHead?.byteCount
    else { throw Self.damaged(request) }
    return .list(list)
  }

  private static func damaged(_ request: ValueRequest) -> ExchangeError {
    .refused(Failure(.storeFailed, "\(request.subject): the list of its parts is damaged; kvctl check finds the copy"))
  }
}

extension Answer {
  fileprivate var isPartList: Bool { if case .value(let head) = response { head.isPartList } else { false } }
}
