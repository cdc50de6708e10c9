import KVCluster
import KVCore
import Synchronization

/// Coordinates the fetches of uploads that this disk is asked to accept but whose bytes it lacks.
///
/// No fetch holds its key's lock, so the key can be read and written while the bytes arrive. Requests for the same
/// upload share one fetch. A fetched file is removed from the staging area once no request needs it.
final class UploadFetches: Sendable {
  /// The maximum number of uploads that are fetched at a time. A request for a further upload gets the response
  /// `lacksBytes`.
  static let countMax = 64
  /// The maximum number of fetches for one request, in case the fetched bytes are gone again before they are accepted.
  private static let attemptsMax = 2

  /// Identifies a fetch. The key is included because files that were not written by kvnode can share an upload id.
  private struct Upload: Hashable {
    let id: BlobID
    let key: Key
  }

  /// The state that the requests for one upload share.
  private struct FetchState {
    var requestCount = 0
    /// The number of failed fetches from each source.
    var failureCounts: [Member: Int] = [:]
    var isFetched = false
  }

  private let staging: StagingArea
  private let fetchLocks = KeyedLock<Upload>()
  private let fetchStates = Mutex<[Upload: FetchState]>([:])

  init(_ staging: StagingArea) { self.staging = staging }

  /// Calls `fetch` to stage an upload's bytes, and then `accept` to answer the request. Skips the fetch if an earlier
  /// request has already staged the bytes, or has failed to get them from the same source while this request was
  /// waiting.
  func answer(
    _ registerValue: RegisterValue, of key: Key, from source: Member, fetch: (RegisterValue) async -> Bool,
    accept: () async -> RegisterResponse?
  ) async -> RegisterResponse? {
    let upload = Upload(id: registerValue.blob, key: key)
    guard let failureCount = join(upload, source) else { return .lacksBytes }
    defer { leave(upload) }
    return await fetchLocks.withLock(of: upload) {
      var answer = await accept()
      for _ in 0..<Self.attemptsMax where answer == .lacksBytes {
        guard self.failureCount(of: upload, source) == failureCount else { break }
        guard await fetch(registerValue) else {
          self.change(upload) { $0.failureCounts[source, default: 0] += 1 }
          break
        }
        self.change(upload) { $0.isFetched = true }
        answer = await accept()
      }
      return answer
    } ?? .lacksBytes
  }

  /// Returns the number of requests that need an upload that is being fetched.
  func requestCount(for registerValue: RegisterValue, of key: Key) -> Int {
    fetchStates.withLock { $0[Upload(id: registerValue.blob, key: key)]?.requestCount ?? 0 }
  }

  /// Registers a request for an upload, and returns how many fetches of it from `source` have failed so far. Returns
  /// nil if a further upload would exceed `countMax`.
  private func join(_ upload: Upload, _ source: Member) -> Int? {
    fetchStates.withLock { interests in
      guard interests[upload] != nil || interests.count < Self.countMax else { return nil }
      interests[upload, default: FetchState()].requestCount += 1
      return interests[upload]?.failureCounts[source, default: 0]
    }
  }

  private func leave(_ upload: Upload) {
    let isLeftOver = fetchStates.withLock { interests in
      guard var interest = interests[upload] else { return false }
      interest.requestCount -= 1
      interests[upload] = interest.requestCount > 0 ? interest : nil
      return interest.requestCount == 0 && interest.isFetched
    }
    // This does not affect an accepted upload, which has already left the staging area.
    if isLeftOver { staging.unlink(upload.id, of: upload.key) }
  }

  private func failureCount(of upload: Upload, _ source: Member) -> Int {
    fetchStates.withLock { $0[upload]?.failureCounts[source] ?? 0 }
  }

  private func change(_ upload: Upload, _ change: (inout FetchState) -> Void) {
    fetchStates.withLock { interests in
      if var interest = interests[upload] {
        change(&interest)
        interests[upload] = interest
      }
    }
  }
}
