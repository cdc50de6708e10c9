import KVCluster
import KVCore
import KVLinux
import KVReplica

/// What administrators see of the space that uploads take in the whole cluster, and how they free it before its time.
extension LargeValues {
  /// Counts the leftovers; if they are to be freed, those that were.
  func leftovers(_ request: LeftoversRequest) async throws(ExchangeError) -> Leftovers {
    let survey = UploadSurvey(values: self, isOwnOnly: false)
    var (sum, failure) = (Leftovers(), ExchangeError?.none)
    try await survey.forEachGroup(below: request.prefix) { group in
      do throws(ExchangeError) {
        try await countRetained(group, request, &sum)
        try await countUnfinished(group, request, &sum)
      } catch {
        // A request that goes on with the upload just now keeps it.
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
    if request.frees { try await singleFiles.deleteEach(parts.map(\.key)) }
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
    if request.frees, let upload = group.upload {
      // If its list was being stored, the parts become retained ones. A request that is still at that keeps them.
      let isListing = upload.record.mayBeListed()
      guard !isListing || idleTime >= UploadLease.duration, try await giveUp(upload), !isListing else { return }
    } else if request.frees {
      try await singleFiles.deleteEach(parts.map(\.key))
    }
    sum.unfinishedUploads += 1
    sum.unfinishedBytes += parts.reduce(0) { $0 + $1.listed.byteCount }
  }
}
