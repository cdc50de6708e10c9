import KVCore
import KVHTTP
import KVLinux
import KVReplica
import KVStore

/// Copies and compositions of stored values.
extension LargeValues {
  /// Serves a compose request. Normally the owners compose the value from their own files. The bytes are streamed
  /// through this node instead if the result is too large for one file, if a source is in parts or on other hosts, or
  /// if no owner can compose the value.
  func compose(
    _ request: ValueRequest, _ cluster: Cluster, _ body: inout RequestBody
  ) async throws(ExchangeError) -> Answer {
    guard request.relayMark == nil else { return try await singleFiles.answer(request, &body) }
    let text = try await body.receiveText(about: request.subject, bytesMax: Composition.encodedBytesMax)
    guard let composition = try? Composition(parsing: text) else {
      return try await singleFiles.write(request, bytes: text)
    }
    let itself = composition.parts.count == 1 && composition.parts[0].key == request.key ? composition.parts[0] : nil
    let maySplit = itself == nil && PartSpread.isPossible(in: cluster)
    if maySplit, composition.byteCount > cluster.configuration.cluster.splitAboveBytes {
      return try await stream(composition, request)
    }
    do throws(ExchangeError) { return try await singleFiles.write(request, bytes: text) } catch {
      if let itself, error.callsForStreaming, let answer = try await replaceFields(itself, request) { return answer }
      let lacksRoom = error.kind == .diskFull && maySplit && composition.byteCount > PartSize.splitBytesMin
      guard lacksRoom || error.callsForStreaming else { throw error }
      return try await stream(composition, request)
    }
  }

  /// Returns the files that hold the range `offsets` of a key's value. Fails with 409 unless the value has the given
  /// checksum.
  func sources(
    _ offsets: Range<Int>, of key: Key, _ checksum: ValueChecksum?, for request: ValueRequest
  ) async throws(ExchangeError) -> [SourceFile] {
    var head = try await singleFiles.head(key, consistency: .majority)
    var all = head.map { [(file: SourceFile(key, $0.checksum, byteCount: $0.byteCount), start: 0)] } ?? []
    if head?.wholeValueHead != nil, let (list, listHead) = try await partList(of: key) {
      (head, all) = (listHead.wholeValueHead, list.parts.map { (SourceFile($0), $0.offsets.lowerBound) })
    }
    guard let head, head.checksum == checksum, offsets.upperBound <= head.byteCount else {
      throw .refused(Failure(.conflict, "\(request.subject): its source '\(key)' is not there, or has been replaced"))
    }
    return all.map { file, start in
      var file = file
      file.offsets = (offsets.lowerBound - start..<offsets.upperBound - start).clamped(to: file.offsets)
      return file
    }
  }

  /// Stores the concatenated bytes of `sources` as a value.
  func copy(_ sources: [SourceFile], as request: ValueRequest) async throws(ExchangeError) -> Response {
    let isAdmitted = request.options.isComposed
    let request = request.withStreamedBody(sources.reduce(0) { $0 + $1.offsets.count })
    return try await singleFiles.withBody(of: sources, about: request.subject) { body throws(ExchangeError) in
      try await (isAdmitted ? answerAdmitted(request, &body) : answer(request, &body)).response
    }
  }

  private func stream(_ composition: Composition, _ request: ValueRequest) async throws(ExchangeError) -> Answer {
    let found = await composition.parts.requestEach { part throws(ExchangeError) in
      try await self.sources(part.offsets, of: part.key, part.checksum, for: request)
    }
    let sources = try found.map { sources throws(ExchangeError) in try sources.get() }
    return Answer(try await copy(Array(sources.joined()), as: request))
  }

  /// Replaces the fields of a value in parts by storing the same part list again. Returns nil if the key does not hold
  /// the value in parts that `whole` describes.
  private func replaceFields(_ whole: Composition.Part, _ request: ValueRequest) async throws(ExchangeError) -> Answer?
  {
    // Only the response to a HEAD always includes the blob ID.
    guard let head = try await singleFiles.head(request.key, consistency: .majority), let present = head.wholeValueHead,
      let (list, listHead) = try await partList(of: request.key), listHead.checksum == head.checksum,
      present.checksum == whole.checksum, whole.offsets == 0..<present.byteCount
    else { return nil }
    guard request.preconditions.evaluate(present.state, for: .put) == .proceed else {
      throw .refused(StoreError.preconditionFailed.failure(.put, request.key))
    }
    let sums = WholeDigests.Sums(checksum: whole.checksum, digests: present.fields.digests)
    var put = ValueRequest(.put, request.key)
    // The parts are certain to exist only while this exact list is the current value.
    put.preconditions = Preconditions(holding: head.checksum, version: head.blob)
    put.options.storedAtNanoseconds = request.options.storedAtNanoseconds
    put.options.versionTerms = request.options.versionTerms
    put.options.fields = try request.listFields(byteCount: present.byteCount, sums)
    let version = try await singleFiles.answer(put, bytes: list.encoded).response.writtenVersion
    return Answer(
      .stored(request.key, checksum: sums.checksum, created: false, digests: sums.digests, version: version))
  }
}
