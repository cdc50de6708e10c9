import KVCluster
import KVCore
import KVHTTP
import KVLinux
import KVReplica
import KVWire

/// A body on its way into parts.
struct PartSource {
  /// The PUT that it belongs to. Its `valueBytes` is the length of the whole value.
  let request: ValueRequest
  /// Where the next byte belongs.
  var offset: Int
  /// Sees all bytes, if they come in order from the first on.
  var digests: WholeDigests?
  /// Whether what has arrived is kept if the client falls silent or leaves. A part is then stored in fragments.
  var keepsFragments = false
  /// Whether other requests add parts at the same time, each at the host that it was sent to.
  var isSideBySide = false
  /// Fails if there is no room for the bytes up to that offset.
  var admit: @Sendable (Int) async throws(ExchangeError) -> Void = { _ in }
}

/// How bytes become parts.
extension PartUpload {
  /// A client that was cut off sends no word of it, and its next request should find what has arrived.
  private static let silenceMax = Duration.seconds(2)
  /// How much time a node that dies can cost the client.
  private static let fragmentTimeMax = Duration.seconds(30)
  private static let conflictsMax = 64

  /// Stores the rest of a body.
  mutating func append(_ body: inout RequestBody, _ source: inout PartSource) async throws(ExchangeError) {
    while try await body.hasMore(about: source.request) { try await appendPart(&body, &source) }
  }

  /// Stores the next bytes of a body, of which some have arrived: up to the end of their part at most.
  mutating func appendPart(_ body: inout RequestBody, _ source: inout PartSource) async throws(ExchangeError) {
    let size = ValueSize(of: source.request, limits: values.current.value.limits)
    let start = source.offset
    try mappingFailures { () throws(Failure) in try size.check(start + 1) }
    guard record.parts.count < PartList.partsMax else {
      throw .refused(Failure(.tooLarge, "\(subject): it has more than \(PartList.partsMax) parts: state its length"))
    }
    var passage = Passage(offsets: start..<record.stretch(at: start).upperBound, size: size)
    let part = try await place(&passage, &body, source)
    do throws(ExchangeError) { try await add(part, retries: source.isSideBySide) } catch {
      // After any other failure the record may yet come to name the part.
      if error.kind == .conflict { await removeUnlessAdded(part) }
      throw error
    }
    source.offset = part.offsets.upperBound
    if source.keepsFragments, isToBeJoined(at: start) { try await join(at: start) }
    if let interruption = passage.interruption { throw interruption }
  }

  private mutating func add(_ part: ValuePart, retries: Bool) async throws(ExchangeError) {
    for attempt in 1... {
      guard record.phase == .open else { break }
      do throws(ExchangeError) { return try await change { $0.add(part) } } catch {
        guard retries, error.kind == .conflict, attempt < Self.conflictsMax else { throw error }
      }
      guard try await reload() else { break }
      // A repeated save can fail on its own first attempt.
      if record.parts.contains(part) { return }
    }
    throw .refused(overtaken)
  }

  // MARK: Where a part goes

  /// Whether all parts lie beside the key, so that its owners can make one file of them.
  var isBesideKey: Bool {
    let slot = record.key.slot
    return record.parts.allSatisfy { $0.name.key.slot == slot }
  }

  /// Whether a value of that length is to be one file.
  func isOneFile(_ byteCount: Int) -> Bool {
    let cluster = values.current.value
    return byteCount <= cluster.configuration.cluster.splitAboveBytes || !PartSpread.isPossible(in: cluster)
  }

  /// The slot at which a fragment should lie, and the room that it needs there; nil if it can lie anywhere.
  private func wantedPlace(of offsets: Range<Int>, _ source: PartSource) -> (slot: Slot, roomBytes: Int)? {
    guard source.keepsFragments else { return nil }
    let expectedBytes = record.byteCount == nil ? 0 : offsets.count
    if let earlier = record.fragments(at: offsets.lowerBound).last { return (earlier.name.key.slot, expectedBytes) }
    let byteCount = record.byteCount ?? offsets.lowerBound + 1
    guard isBesideKey, isOneFile(byteCount) else { return nil }
    // The rest of the parts, and then the file that is made of all.
    return (record.key.slot, 2 * byteCount - offsets.lowerBound)
  }

  /// Stores a part where it is wanted, or else at the first owners that take it.
  private mutating func place(
    _ passage: inout Passage, _ body: inout RequestBody, _ source: PartSource
  ) async throws(ExchangeError) -> ValuePart {
    var refusal = ExchangeError.refused(Failure(.diskFull, "\(subject): no space: no host takes its next part"))
    if let (slot, roomBytes) = wantedPlace(of: passage.offsets, source) {
      let name = await PartName.search(at: slot, for: record.handle)
      do throws(ExchangeError) { return try await store(name, roomBytes, &passage, &body, source) } catch {
        guard passage.mayGoElsewhere(after: error), PartSpread.isPossible(in: values.current.value),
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
    let near = source.isSideBySide ? cluster.configuration.nodeName : nil
    let handle = record.handle
    while let (name, owners) = spread?.draw(for: handle, near: near, cluster.topology.ownerNames) {
      do throws(ExchangeError) { return try await store(name, passage.offsets.count, &passage, &body, source) } catch {
        guard passage.mayGoElsewhere(after: error) else { throw error }
        spread?.refused(by: owners)
        refusal = error
      }
    }
    throw refusal
  }

  // MARK: The bytes of a part

  /// The bytes of one part between the client and the owners.
  private struct Passage {
    /// Where the part may extend to.
    let offsets: Range<Int>
    let size: ValueSize
    /// When the owners asked for the first bytes.
    var begunAt: Instant?
    var byteCount = 0
    /// Why the client's body has ended early, if the part is kept all the same.
    var interruption: ExchangeError?

    func mayGoElsewhere(after error: ExchangeError) -> Bool {
      begunAt == nil && (error.kind == .diskFull || error.kind == .unavailable)
    }
  }

  private func store(
    _ name: PartName, _ roomBytes: Int, _ passage: inout Passage, _ body: inout RequestBody, _ source: PartSource
  ) async throws(ExchangeError) -> ValuePart {
    var request = try partRequest(name)
    request.body = .chunked
    request.options.roomBytes = roomBytes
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
      throw told(error, of: request)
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

  /// The next bytes of a part, which may be none; nil at its end.
  private static func nextPiece(
    of body: inout RequestBody, _ passage: inout Passage, _ source: PartSource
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

  /// Those of a value that will be one file are joined only if there are too many: all its bytes are copied in the end.
  private func isToBeJoined(at offset: Int) -> Bool {
    let fragments = record.fragments(at: offset)
    if fragments.count >= UploadRecord.fragmentsMax { return true }
    guard fragments.last?.offsets.upperBound == record.stretch(at: offset).upperBound else { return false }
    return !isBesideKey || record.parts.count >= PartList.partsMax / 2
  }

  /// Has the owners make one part of the fragments at an offset. Fragments that cannot be joined stay, and serve as they are.
  mutating func join(at offset: Int) async throws(ExchangeError) {
    let fragments = record.fragments(at: offset)
    guard fragments.count > 1, let first = fragments.first, let last = fragments.last,
      fragments.allSatisfy({ $0.name.key.slot == first.name.key.slot })
    else { return }
    let name = await PartName.search(at: first.name.key.slot, for: record.handle)
    var request = try partRequest(name)
    request.options.peerOperation = .compose
    let answer = try? await values.answer(request, bytes: Composition(of: fragments).written)
    guard case .stored(_, let checksum?, _, _, _)? = answer?.response else { return }
    let joined = ValuePart(name, offsets: first.offsets.lowerBound..<last.offsets.upperBound, checksum: checksum)
    try await change { $0.add(joined) }
  }
}

extension HTTPFields {
  /// What is kept with a part of a key's value, so that its upload can be found.
  init(ofPartOf key: KVCore.Key) {
    self = [PartName.keyField: String(decoding: PercentCoding.encode(key.bytes), as: UTF8.self)]
  }
}

extension Composition {
  /// All of each of these.
  init(of parts: [ValuePart]) { self.init(parts.map { Part(of: $0.name.key, $0.checksum, 0..<$0.offsets.count) }) }
}
