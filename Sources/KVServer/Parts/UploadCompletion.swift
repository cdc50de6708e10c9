import KVCore
import KVHTTP
import KVLinux
import KVReplica

/// The end of a resumable upload, which a client repeats until it has an answer.
extension PartUpload {
  /// Stores the value once, however often it is called: as one file if that can be, and else as the list of the parts.
  mutating func complete(_ put: ValueRequest, _ sums: WholeDigests.Sums?) async throws(ExchangeError) -> Response {
    if record.phase == .complete {
      return .stored(record.key, checksum: record.checksum, created: nil, digests: record.digests)
    }
    var put = put
    // An earlier attempt may have stored the value. The owners recognise it while it is in force; a later value must stay.
    if put.options.idempotencyKey == nil {
      put.options.idempotencyKey = try? IdempotencyKey(parsing: record.handle.description)
    }
    let isFenced = record.phase != .open && !record.unchangedCondition.isEmpty
    if record.phase == .open { try await recordWhatIsReplaced(by: put) }
    if isFenced {
      put.preconditions = (try? Preconditions(lines: record.unchangedCondition, now: .now)) ?? Preconditions()
    }
    let response: Response
    do throws(ExchangeError) { response = try await commit(put, sums) } catch {
      guard isFenced, error.kind == .preconditionFailed else { throw error }
      let reason =
        "an earlier request may have completed the upload, and the key has been written since; upload it anew"
      throw .refused(Failure(.preconditionFailed, "\(subject): \(reason)"))
    }
    guard case .stored(_, let checksum, _, let digests) = response else { return response }
    // The value is stored whatever becomes of this.
    try? await change { record in
      (record.phase, record.checksum, record.digests, record.parts) = (.complete, checksum, digests, [])
    }
    return response
  }

  private mutating func recordWhatIsReplaced(by put: ValueRequest) async throws(ExchangeError) {
    var condition = Preconditions()
    do throws(ExchangeError) {
      let present = try await values.head(record.key, consistency: .majority)
      // It takes the place of the client's conditions, so these must hold for what it names.
      if present == nil || present?.checksum != nil,
        put.preconditions.evaluate((present?.whole ?? present)?.state, for: .put) == .proceed
      {
        condition = Preconditions(holding: present?.checksum)
      }
    } catch {
      // No condition names a damaged value.
      guard error.kind == .storeFailed else { throw told(error) }
    }
    try await change { record in (record.unchangedCondition, record.byteCount) = (condition.lines, put.valueBytes) }
  }

  private mutating func commit(_ put: ValueRequest, _ sums: WholeDigests.Sums?) async throws(ExchangeError) -> Response
  {
    if record.phase != .listing, isBesideKey, isOneFile(record.offset) {
      do throws(ExchangeError) { return try await commitFile(put) } catch {
        // The parts are there, and can be the value without further room.
        guard error.kind == .diskFull, PartSpread.isPossible(in: values.current.value),
          record.offset > PartSize.splitBytesMin
        else { throw error }
      }
    }
    // Only the versions of the hosts matter now.
    if spread == nil { _ = try await PartSpread(for: ValueRequest(.put, record.key), hosts, values.current.value) }
    if record.phase != .listing {
      for offset in stride(from: 0, to: record.offset, by: record.partBytes) { try await join(at: offset) }
    }
    return try await commitList(put, sums)
  }
}
