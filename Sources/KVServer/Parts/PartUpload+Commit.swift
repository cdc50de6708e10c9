import KVCore
import KVHTTP
import KVLinux
import KVReplica

/// Computes the checksum and digests of a whole value in parts, which no single owner sees completely.
final class WholeDigests {
  /// The computed checksum and digests.
  struct Sums: Sendable {
    let checksum: ValueChecksum
    /// The requested digests, formatted as a header field.
    let digests: String?
  }

  private let request: ValueRequest
  private let checksum = Checksum()
  private let digests: BodyDigests

  init(_ request: ValueRequest) {
    self.request = request
    digests = BodyDigests(request)
  }

  func update(_ piece: [UInt8]) {
    piece.withBytes { checksum.update($0) }
    piece.withBytes { digests.update($0) }
  }

  /// Returns the results, or fails if a stated digest is wrong. Must be called once, after the last `update`.
  func finish() throws(ExchangeError) -> Sums {
    let kept = try mappingFailures { () throws(Failure) in try digests.finish(request) }
    return Sums(checksum: checksum.value, digests: kept.isEmpty ? nil : StatedDigest.dictionary(kept))
  }
}

extension ValueService {
  /// Reads the files and computes the checksum and the requested digests of their concatenation. Fails if a digest that
  /// the request states is wrong.
  func sums(of files: [SourceFile], for request: ValueRequest) async throws(ExchangeError) -> WholeDigests.Sums {
    try await relay.lanes.run { () async throws(ExchangeError) in
      try await self.withBody(of: files, about: request.subject) { body throws(ExchangeError) in
        let digests = WholeDigests(request)
        var turn = TimeSlice()
        while !body.reader.isComplete {
          let piece = try await body.receivePiece(about: request)
          digests.update(piece)
          await turn.moved(piece.count)
        }
        return try digests.finish()
      }
    }
  }
}

/// Commits uploaded parts as a value.
extension PartUpload {
  /// Stores the part list under the key; this single write is the commit. If `sums` is nil, all parts are read to
  /// compute them.
  mutating func commitList(_ request: ValueRequest, _ sums: WholeDigests.Sums?) async throws(ExchangeError) -> Response
  {
    let list = PartList(record.handle, record.parts)
    precondition(list.byteCount == record.offset, "the parts have a gap")
    let sums = if let sums { sums } else { try await values.sums(of: list.parts.map(SourceFile.init), for: request) }
    var put = ValueRequest(.put, record.key)
    put.preconditions = request.preconditions
    put.options.idempotencyKey = request.options.idempotencyKey
    put.options.storedAtNanoseconds = request.options.storedAtNanoseconds
    put.options.versionTerms = request.options.versionTerms
    put.options.fields = try request.listFields(byteCount: list.byteCount, sums)
    // This fails if the upload has expired or been cancelled. Afterwards, neither expiry nor cancellation removes its
    // parts.
    try await change { $0.phase = .listing }
    var (created, version) = (Bool?.none, VersionRecord?.none)
    do throws(ExchangeError) {
      if case .stored(_, _, let isNew, _, let made) = try await values.write(put, bytes: list.encoded).response {
        (created, version) = (isNew, made)
      }
    } catch {
      // A client's retried PUT has the same bytes in different parts, and so a different list.
      guard error.kind == .idempotencyConflict else { throw error }
      let present = try await values.head(record.key, consistency: .majority)
      guard (present?.wholeValueHead ?? present)?.checksum == sums.checksum else { throw error }
      version = present?.versionRecord
    }
    return .stored(record.key, checksum: sums.checksum, created: created, digests: sums.digests, version: version)
  }

  /// Stores parts of the request's slot as one file. The owners compose it if they can, and else the parts are streamed.
  func store(_ parts: [ValuePart], as request: ValueRequest) async throws(ExchangeError) -> Response {
    var composed = request
    composed.options.peerOperation = .compose
    do throws(ExchangeError) {
      return try await values.write(composed, bytes: Composition(of: parts).encoded).response
    } catch {
      guard error.callsForStreaming else { throw error }
    }
    let streamed = request.withStreamedBody(parts.reduce(0) { $0 + $1.offsets.count })
    return try await values.withBody(of: parts.map(SourceFile.init), about: subject) {
      body throws(ExchangeError) in try await values.write(streamed, &body).response
    }
  }
}

extension ValueRequest {
  /// Returns the fields of the part list that represents this PUT's value.
  func listFields(byteCount: Int, _ sums: WholeDigests.Sums) throws(ExchangeError) -> ValueFields {
    do throws(HTTPSyntaxError) {
      return try options.fields.partListFields(byteCount: byteCount, checksum: sums.checksum, digests: sums.digests)
    } catch {
      throw .refused(Failure(.badRequest, "\(subject): with what a value in parts adds, \(error.reason)"))
    }
  }

  /// Fails before any byte is received if the fields of the list would not fit.
  func checkListFields() throws(ExchangeError) {
    let digests = options.wantedDigests.map {
      StatedDigest(field: ValueFields.digestName, algorithm: $0, bytes: [UInt8](repeating: 0, count: $0.byteCount))
    }
    let sums = WholeDigests.Sums(
      checksum: ValueChecksum(high: 0, low: 0), digests: digests.isEmpty ? nil : StatedDigest.dictionary(digests))
    _ = try listFields(byteCount: valueBytes ?? .max, sums)
  }
}
