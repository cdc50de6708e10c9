import KVCluster
import KVCore
import KVHTTP
import KVLinux
import KVReplica
import KVWire

/// The state and options of a request body that is being stored as parts.
struct PartSource {
  /// The PUT that the body belongs to. Its `valueBytes` is the length of the whole value.
  let request: ValueRequest
  /// The offset of the next byte in the value.
  var offset: Int
  /// Computes the digests of the whole value. Set only if all bytes arrive in order, from the first.
  var digests: WholeDigests?
  /// Whether the bytes received so far are kept if the client stalls or disconnects. A part is then stored in
  /// fragments.
  var keepsFragments = false
  /// Whether other requests add parts in parallel, each preferably stored on the host that received it.
  var isParallel = false
  /// Whether another task of the same request adds parts concurrently.
  var sharesRecord = false
  /// Throws if the bytes up to the given offset must not be stored, for example because of a quota.
  var admit: @Sendable (Int) async throws(ExchangeError) -> Void = { _ in }
}

/// Stores the bytes of a request body as parts.
extension PartUpload {
  /// How long a client may be silent before its fragment is stored. A lost connection gives no notice, and the client's
  /// next request should find the bytes that have arrived.
  private static let silenceMax = Duration.seconds(2)
  /// The maximum duration of one fragment, which limits the upload time that a client loses if a node dies.
  private static let fragmentTimeMax = Duration.seconds(30)
  private static let conflictsMax = 64

  /// Stores the rest of a body.
  mutating func append(_ body: inout RequestBody, _ source: inout PartSource) async throws(ExchangeError) {
    while try await body.hasMore(about: source.request) { try await appendPart(&body, &source) }
  }

  /// Stores the next bytes of a body, at most up to the end of their part. Some bytes must already have arrived.
  mutating func appendPart(_ body: inout RequestBody, _ source: inout PartSource) async throws(ExchangeError) {
    let size = ValueSizeCheck(of: source.request, limits: values.current.value.limits)
    let start = source.offset
    try mappingFailures { () throws(Failure) in try size.check(start + 1) }
    guard record.parts.count < PartList.partsMax else {
      throw .refused(Failure(.tooLarge, "\(subject): it has more than \(PartList.partsMax) parts: state its length"))
    }
    var passage = PartTransfer(offsets: start..<record.partRange(at: start).upperBound, size: size)
    let part = try await place(&passage, &body, source)
    do throws(ExchangeError) { try await add(part, retries: source.isParallel || source.sharesRecord) } catch {
      // After any other failure, the save may still take effect, so the part must stay.
      if error.kind == .conflict { await removeUnlessAdded(part) }
      throw error
    }
    source.offset = part.offsets.upperBound
    if source.keepsFragments, shouldJoinFragments(at: start) { try await join(at: start) }
    if let interruption = passage.interruption { throw interruption }
  }

  private mutating func add(_ part: ValuePart, retries: Bool) async throws(ExchangeError) {
    for attempt in 1... {
      guard record.phase == .open else { break }
      do throws(ExchangeError) { return try await change { $0.add(part) } } catch {
        guard retries, error.kind == .conflict, attempt < Self.conflictsMax else { throw error }
      }
      guard try await reload() else { break }
      // A retried save can conflict with its own first attempt.
      if record.parts.contains(part) { return }
    }
    throw .refused(conflictFailure)
  }

  // MARK: Where a part goes

  /// Whether all parts are in the key's slot, so that the key's owners can compose one file from them.
  var isInKeySlot: Bool {
    let slot = record.key.slot
    return record.parts.allSatisfy { $0.name.key.slot == slot }
  }

  /// Returns whether a value of this length is stored as one file.
  func isOneFile(_ byteCount: Int) -> Bool {
    let cluster = values.current.value
    return byteCount <= cluster.configuration.cluster.splitAboveBytes || !PartSpread.isPossible(in: cluster)
  }

  /// Returns the slot in which a fragment should be stored and the free space that it needs there, or nil if any slot
  /// will do.
  private func wantedPlace(of offsets: Range<Int>, _ source: PartSource) -> (slot: Slot, roomBytes: Int)? {
    guard source.keepsFragments else { return nil }
    let expectedBytes = record.byteCount == nil ? 0 : offsets.count
    if let earlier = record.fragments(at: offsets.lowerBound).last { return (earlier.name.key.slot, expectedBytes) }
    let byteCount = record.byteCount ?? offsets.lowerBound + 1
    guard isInKeySlot, isOneFile(byteCount) else { return nil }
    // Space is needed for the remaining parts, and then for the file that is composed of all parts.
    return (record.key.slot, 2 * byteCount - offsets.lowerBound)
  }

  /// Stores a part in its preferred slot, or else at the first owners that accept it.
  private mutating func place(
    _ passage: inout PartTransfer, _ body: inout RequestBody, _ source: PartSource
  ) async throws(ExchangeError) -> ValuePart {
    var refusal = ExchangeError.refused(Failure(.diskFull, "\(subject): no space: no host takes its next part"))
    if let (slot, roomBytes) = wantedPlace(of: passage.offsets, source) {
      let name = await PartName.search(at: slot, for: record.handle)
      do throws(ExchangeError) { return try await store(name, roomBytes, &passage, &body, source) } catch {
        guard passage.canRetryInOtherSlot(after: error), PartSpread.isPossible(in: values.current.value),
          record.byteCount ?? .max > PartSize.splitBytesMin
        else { throw error }
        refusal = error
      }
    }
    let cluster = values.current.value
    if spread == nil {
      try source.request.checkListFields()
      var rest = source.request
      rest.valueBytes = record.byteCount.map { $0 - record.parts.reduce(0) { $0 + $1.offsets.count } }
      spread = try await PartSpread(for: rest, hosts, cluster)
    }
    let near = source.isParallel ? cluster.configuration.nodeName : nil
    let handle = record.handle
    while let (name, owners) = spread?.draw(for: handle, near: near, cluster.topology.ownerNames) {
      do throws(ExchangeError) { return try await store(name, passage.offsets.count, &passage, &body, source) } catch {
        guard passage.canRetryInOtherSlot(after: error) else { throw error }
        spread?.recordRefusal(by: owners)
        refusal = error
      }
    }
    throw refusal
  }

  // MARK: The bytes of a part

  /// The state of one part's transfer from the client to its owners.
  private struct PartTransfer {
    /// The range of the value that the part may cover at most.
    let offsets: Range<Int>
    let size: ValueSizeCheck
    /// When the owners asked for the first bytes.
    var begunAt: Instant?
    var byteCount = 0
    /// The error that ended the client's body early, if the part is kept nevertheless.
    var interruption: ExchangeError?

    func canRetryInOtherSlot(after error: ExchangeError) -> Bool {
      begunAt == nil && (error.kind == .diskFull || error.kind == .unavailable)
    }
  }

  private func store(
    _ name: PartName, _ roomBytes: Int, _ passage: inout PartTransfer, _ body: inout RequestBody, _ source: PartSource
  ) async throws(ExchangeError) -> ValuePart {
    var request = try partRequest(name)
    request.body = .chunked
    request.options.requiredFreeBytes = roomBytes
    if record.byteCount != nil, !source.keepsFragments { request.valueBytes = passage.offsets.count }
    let checksum = Checksum()
    let response: Response
    do throws(ExchangeError) {
      response = try await values.put(request) { () async throws(ExchangeError) in
        let piece = try await Self.nextPiece(of: &body, &passage, source)
        piece?.withBytes { checksum.update($0) }
        return piece?[...]
      }
    } catch {
      throw clientError(error, of: request)
    }
    guard case .stored(_, checksum.value, _, _, _) = response else {
      throw .refused(Failure(.storeFailed, "\(subject): a part has arrived at its host with a wrong checksum"))
    }
    let start = passage.offsets.lowerBound
    return ValuePart(name, offsets: start..<start + passage.byteCount, checksum: checksum.value)
  }

  private func partRequest(_ name: PartName) throws(ExchangeError) -> ValueRequest {
    var request = ValueRequest(.put, name.key)
    do throws(HTTPSyntaxError) { request.options.fields = try ValueFields(HTTPFields(ofPartOf: record.key)) } catch {
      throw .refused(Failure(error))
    }
    return request
  }

  /// Returns the next bytes of a part, possibly none, or nil at the end of the part.
  private static func nextPiece(
    of body: inout RequestBody, _ passage: inout PartTransfer, _ source: PartSource
  ) async throws(ExchangeError) -> [UInt8]? {
    let (size, begunAt) = (passage.size, passage.begunAt ?? .now)
    passage.begunAt = begunAt
    let missingBytes = passage.offsets.count - passage.byteCount
    let mayEnd = source.keepsFragments && passage.byteCount > 0
    if missingBytes == 0 || mayEnd && Instant.now.since(begunAt) > fragmentTimeMax { return nil }
    guard !body.reader.isComplete else {
      let end = passage.offsets.lowerBound + passage.byteCount
      if !source.keepsFragments { try mappingFailures { () throws(Failure) in try size.checkComplete(end) } }
      return nil
    }
    let piece: [UInt8]
    do throws(ExchangeError) {
      piece = try await body.receivePiece(
        about: source.request, bytesMax: missingBytes, within: mayEnd ? silenceMax : nil)
    } catch {
      guard mayEnd else { throw error }
      if error.kind != .timedOut { passage.interruption = error }
      return nil
    }
    passage.byteCount += piece.count
    try mappingFailures { () throws(Failure) in try size.check(passage.offsets.lowerBound + passage.byteCount) }
    try await source.admit(passage.offsets.lowerBound + passage.byteCount)
    source.digests?.update(piece)
    return piece
  }

  // MARK: Fragments

  /// Returns whether the fragments at `offset` should be joined now. If the value will be one file, they are joined
  /// only if there are too many, because all its bytes are copied at the end anyway.
  private func shouldJoinFragments(at offset: Int) -> Bool {
    let fragments = record.fragments(at: offset)
    if fragments.count >= UploadRecord.fragmentsMax { return true }
    guard fragments.last?.offsets.upperBound == record.partRange(at: offset).upperBound else { return false }
    return !isInKeySlot || record.parts.count >= PartList.partsMax / 2
  }

  /// Asks the owners to compose one part from the fragments at `offset`. Fragments that cannot be joined remain usable
  /// as they are.
  mutating func join(at offset: Int) async throws(ExchangeError) {
    let fragments = record.fragments(at: offset)
    guard fragments.count > 1, let first = fragments.first, let last = fragments.last,
      fragments.allSatisfy({ $0.name.key.slot == first.name.key.slot })
    else { return }
    let name = await PartName.search(at: first.name.key.slot, for: record.handle)
    let request = try partRequest(name)
    guard case .stored(_, let checksum?, _, _, _)? = try? await store(fragments, as: request) else { return }
    let joined = ValuePart(name, offsets: first.offsets.lowerBound..<last.offsets.upperBound, checksum: checksum)
    try await change { $0.add(joined) }
  }
}

extension HTTPFields {
  /// Creates the fields of a part. They name the value's key, so that the part's upload can be found.
  init(ofPartOf key: KVCore.Key) {
    self = [PartName.keyField: String(decoding: PercentCoding.encode(key.bytes), as: UTF8.self)]
  }
}

extension Composition {
  /// Creates a composition of the complete contents of `parts`.
  init(of parts: [ValuePart]) { self.init(parts.map { Part(of: $0.name.key, $0.checksum, 0..<$0.offsets.count) }) }
}
