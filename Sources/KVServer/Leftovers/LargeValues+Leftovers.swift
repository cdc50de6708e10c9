import KVCluster
import KVCore
import KVLinux
import KVReplica

/// Lets administrators see how much space the leftovers of uploads use in the whole cluster, and free that space early.
extension LargeValues {
  /// Counts the leftovers of uploads. If the request asks to free them, counts only those that were freed.
  func leftovers(_ request: LeftoversRequest) async throws(ExchangeError) -> Leftovers {
    let survey = UploadSurvey(values: self, isLocalOnly: false)
    var (sum, failure) = (Leftovers(), ExchangeError?.none)
    try await survey.forEachGroup(below: request.prefix) { group in
      do throws(ExchangeError) {
        try await countRetained(group, request, &sum)
        try await countUnfinished(group, request, &sum)
      } catch {
        // A conflict means that a request is continuing the upload right now, so the upload is kept.
        if error.kind != .conflict { failure = failure ?? error }
      }
    }
    guard case .refused(let cause)? = failure else { return sum }
    throw .refused(Failure(cause.kind, "LEFTOVERS: not all could be freed, so try again: \(cause.message)"))
  }

  private func countRetained(
    _ group: UploadSurvey.Group, _ request: LeftoversRequest, _ sum: inout Leftovers
  ) async throws(ExchangeError) {
    let parts = group.parts.filter { $0.use == .retained || $0.use == .none }
    if request.freesSpace { try await singleFiles.deleteEach(parts.map(\.key)) }
    sum.retainedParts += parts.count
    sum.retainedBytes += parts.reduce(0) { $0 + $1.listed.byteCount }
  }

  private func countUnfinished(
    _ group: UploadSurvey.Group, _ request: LeftoversRequest, _ sum: inout Leftovers
  ) async throws(ExchangeError) {
    let parts = group.parts.filter { $0.use == .unfinished }
    guard let addedAt = parts.map(\.listed.modifiedAt).max() else { return }
    let idleTime = max(addedAt, group.upload?.changedAt ?? addedAt).age
    guard request.idleSeconds == 0 || idleTime >= .seconds(request.idleSeconds) else { return }
    if request.freesSpace, var upload = group.upload {
      // If the upload's part list was being stored, its parts become retained parts. A request that is still storing
      // the list keeps them.
      let isListing = upload.record.mayHaveReferencedParts()
      guard !isListing || idleTime >= UploadLease.duration else { return }
      // If a completion is unresolved, `UploadCollector` finishes the abort.
      var progress = Completion.Abort()
      if try await advance(&progress, of: &upload), try await !abort(upload) { return }
      if isListing { return }
    } else if request.freesSpace {
      try await singleFiles.deleteEach(parts.map(\.key))
    }
    sum.unfinishedUploads += 1
    sum.unfinishedBytes += parts.reduce(0) { $0 + $1.listed.byteCount }
  }
}
