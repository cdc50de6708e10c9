import KVCluster
import KVCore
import KVHTTP
import KVLinux
import KVReplica

/// Completes a resumable upload: as one file if possible, and otherwise as a list of its parts.
private struct ResumableKind: UploadKind {
  let put: ValueRequest
  let sums: WholeDigests.Sums?
  /// The owners' response, once this request has stored the value.
  var response: Response?
  /// A resumable upload always uses the conditions of its first request.
  let restatesConditions = false

  func finding(_ present: CurrentValue) -> Completion.Finding {
    // The fence takes the place of the client's conditions. If they fail, the owners may still recognise its
    // idempotency key.
    let holds = put.preconditions.evaluate(present.value?.state, for: .put) == .proceed
    return .other(fence: holds ? present.fence : nil, conditions: put.preconditions)
  }

  mutating func store(
    _ upload: inout PartUpload, if conditions: Preconditions, as key: IdempotencyKey
  ) async throws(ExchangeError) {
    var put = put
    (put.preconditions, put.options.idempotencyKey) = (conditions, put.options.idempotencyKey ?? key)
    response = try await upload.commit(put, sums)
  }

  var inDoubtError: ExchangeError {
    let reason = "an earlier request may have completed the upload, and the key has been written since; upload it again"
    return .refused(Failure(.preconditionFailed, "\(put.subject): \(reason)"))
  }
}

extension PartUpload {
  private static let completeSavesMax = 4

  /// Stores the value of a resumable upload once, however often it is called.
  mutating func complete(_ put: ValueRequest, _ sums: WholeDigests.Sums?) async throws(ExchangeError) -> Response {
    var kind = ResumableKind(put: put, sums: sums)
    if record.phase != .complete { try await complete(&kind) }
    guard let response = kind.response else {
      return .stored(record.key, checksum: record.checksum, created: nil, digests: record.digests)
    }
    // The value is already stored, so a failure to update the record is ignored.
    if case .stored(_, let checksum, _, let digests, _) = response { try? await markComplete(checksum, digests) }
    return response
  }

  /// Marks the record as complete, as proof for a client that has missed the response, and removes the parts if they
  /// were composed into a file.
  private mutating func markComplete(_ checksum: ValueChecksum?, _ digests: String?) async throws(ExchangeError) {
    for _ in 0..<Self.completeSavesMax where record.phase != .complete {
      do throws(ExchangeError) { try await save(record.completed(checksum, digests)) } catch {
        guard error.kind == .conflict, try await reload() else { throw error }
      }
    }
    if record.phase == .complete { await remove(record.disposableParts()) }
  }

  fileprivate mutating func commit(_ put: ValueRequest, _ sums: WholeDigests.Sums?) async throws(ExchangeError)
    -> Response
  {
    if record.phase != .listing, isInKeySlot, isOneFile(record.offset) {
      do throws(ExchangeError) { return try await store(record.parts, as: put) } catch {
        // The parts are already stored, so a part list needs no further space.
        guard error.kind == .diskFull, PartSpread.isPossible(in: values.current.value),
          record.offset > PartSize.splitBytesMin
        else { throw error }
      }
    }
    if record.phase != .listing {
      for offset in stride(from: 0, to: record.offset, by: record.partBytes) { try await join(at: offset) }
    }
    return try await commitList(put, sums)
  }
}
