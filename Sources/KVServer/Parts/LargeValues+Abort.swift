import KVCluster
import KVCore
import KVHTTP
import KVLinux
import KVReplica

extension Completion.Abort {
  /// Starts an abort with the lease that the nodes' completions renew.
  init() { self.init(lease: UploadLease.duration) }
}

/// Aborts an upload that another request may be completing. `Completion.Abort` contains the rules.
extension LargeValues {
  /// How long a client's abort waits for a running completion or an unreachable owner.
  private static let abortPatience = Duration.seconds(10)
  /// How long it waits in all, which includes the lease of an interrupted completion.
  private static let abortTimeMax = abortPatience + UploadLease.duration
  private static let abortPauses = Duration.milliseconds(20)...Duration.seconds(1)

  /// Aborts an upload for a client. Once this returns, the value was stored before or never will be. After a failure,
  /// `UploadCollector` finishes an abort that has marked the record.
  func cancel(_ upload: PartUpload, about subject: String) async throws(ExchangeError) {
    var (upload, progress, backoff) = (upload, Completion.Abort(), Backoff(Self.abortPauses))
    let (patience, deadline) = (Instant.after(Self.abortPatience), Instant.after(Self.abortTimeMax))
    while true {
      do throws(ExchangeError) {
        if try await advance(&progress, of: &upload) {
          // The part list may already be the key's value.
          if upload.record.phase == .listing { try await abort(upload) } else { try await upload.end() }
          return
        }
      } catch {
        guard error.kind == .conflict else { throw error }
      }
      guard (progress.quietSince ?? .now) < patience, Instant.now < deadline else { break }
      _ = await IOExecutor.current.wait(until: .after(backoff.nextPause()))
      guard let present = try await PartUpload(at: upload.address, self) else { return }
      upload = present
    }
    let reason = "a request to complete the upload may still store the value; try again"
    throw .refused(Failure(.unavailable, "\(subject): \(reason)"))
  }

  /// Takes one step of an abort, given a freshly read record. Returns true if no attempt can store the value any more;
  /// the caller must then end the upload.
  func advance(_ progress: inout Completion.Abort, of upload: inout PartUpload) async throws(ExchangeError) -> Bool {
    guard upload.record.isUnfinished else { return true }
    var mayHaveParts = progress.quietSince == nil
    switch progress.step(for: upload.record.attempts, keyVersion: await finalVersion(for: upload)) {
    case .end: return true
    case .mark(let attempts): mayHaveParts = try await upload.markAborting(attempts)
    case .observe: break
    }
    let owners = (try? await observe(upload, deletingSources: mayHaveParts)) ?? .unreachable
    return progress.hasLapsed(upload.record.attempts, writtenAt: upload.changedAt, owners, at: .now)
  }

  /// Returns the version of the upload's key, if it proves that a fence with another version can never hold again. An
  /// old version can be restored, and the attempts of a multipart upload may have conditions other than the fence.
  private func finalVersion(for upload: PartUpload) async -> BlobID? {
    guard !upload.address.isMultipart, upload.record.attempts.fencedVersion != nil,
      let value = try? await singleFiles.state(of: upload.record.key).value, value.versionRecord == nil
    else { return nil }
    return value.blob
  }

  /// Deletes the parts that an attempt copies, so that the attempt fails early. Parts that a list may name are kept.
  private func deleteSources(of upload: PartUpload) async throws(ExchangeError) {
    let record = upload.record
    guard record.attempts.isAborting else { return }
    if upload.address.isMultipart { return try await deleteMultipartParts(below: upload.address.partPrefix) }
    guard record.phase == .composing, upload.isInKeySlot, upload.isOneFile(record.offset) else { return }
    try await singleFiles.deleteEach(record.parts.map(\.name.key))
  }

  private func observe(_ upload: PartUpload, deletingSources: Bool) async throws(ExchangeError)
    -> Completion.Abort.Owners
  {
    if deletingSources { try await deleteSources(of: upload) }
    let key = upload.record.key
    // With one copy, only this read shows that the owner responds.
    _ = try await singleFiles.state(of: key)
    let acceptors = singleFiles.replicated.coordinator.acceptors
    if await acceptors.isUnanimous(about: key) { return .unanimous }
    return await acceptors.versionsAtAllOwners(of: key) == nil ? .unreachable : .divided
  }
}

extension PartUpload {
  /// Saves the mark of an abort. Returns false if the disks are full: the abort then waits without a mark, since it may
  /// be the only way to free space.
  fileprivate mutating func markAborting(_ attempts: CompletionAttempts) async throws(ExchangeError) -> Bool {
    var next = record
    next.attempts = attempts
    // `UploadCollector` finds the record by its lease. A multipart upload's fields are those of its object.
    do throws(ExchangeError) { try await save(next, keeping: address.isMultipart ? nil : UploadLease.fields) } catch {
      guard error.kind == .diskFull else { throw error }
      return false
    }
    return true
  }
}
