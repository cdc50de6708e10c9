import KVCluster
import KVCore
import Synchronization

/// Fetches of uploads that this disk is asked to accept and has no bytes of.
///
/// None is made in the turn of its key, so that the key can be read and written while the bytes come. Requests that want the
/// same upload share one fetch. What was fetched is removed once no request wants it any more.
final class UploadFetches: Sendable {
  /// How many uploads may be fetched at a time; a request about a further one is answered that its bytes are missing.
  static let countMax = 64
  /// How often a request has bytes fetched that are gone again when it is to accept them.
  private static let attemptsMax = 2

  /// An upload id alone does not tell values apart that came into the store by other means than a request.
  private struct Upload: Hashable {
    let id: VersionID
    let key: Key
  }

  private struct Interest {
    var requestCount = 0
    /// How many fetches have failed, by where the bytes were to come from.
    var failureCounts: [Member: Int] = [:]
    var isFetched = false
  }

  private let staging: StagingArea
  private let turns = Turns<Upload>()
  private let interests = Mutex<[Upload: Interest]>([:])

  init(_ staging: StagingArea) { self.staging = staging }

  /// Has `fetch` bring the bytes of an upload into the staging area, and then `accept` answer the request. Does not fetch
  /// what an earlier request has brought, nor what it could not get from the same source while this one waited for it.
  func answer(
    _ descriptor: ValueVersion, of key: Key, from source: Member, fetch: (ValueVersion) async -> Bool,
    accept: () async -> RegisterAnswer?
  ) async -> RegisterAnswer? {
    let upload = Upload(id: descriptor.upload, key: key)
    guard let failureCount = join(upload, source) else { return .lacksBytes }
    defer { leave(upload) }
    return await turns.withTurn(of: upload) {
      var answer = await accept()
      for _ in 0..<Self.attemptsMax where answer == .lacksBytes {
        guard self.failureCount(of: upload, source) == failureCount else { break }
        guard await fetch(descriptor) else {
          self.change(upload) { $0.failureCounts[source, default: 0] += 1 }
          break
        }
        self.change(upload) { $0.isFetched = true }
        answer = await accept()
      }
      return answer
    } ?? .lacksBytes
  }

  /// How many requests want an upload that is being fetched.
  func requestCount(for descriptor: ValueVersion, of key: Key) -> Int {
    interests.withLock { $0[Upload(id: descriptor.upload, key: key)]?.requestCount ?? 0 }
  }

  /// Returns how many fetches of the upload from there have failed so far; nil if there is no room for another one.
  private func join(_ upload: Upload, _ source: Member) -> Int? {
    interests.withLock { interests in
      guard interests[upload] != nil || interests.count < Self.countMax else { return nil }
      interests[upload, default: Interest()].requestCount += 1
      return interests[upload]?.failureCounts[source, default: 0]
    }
  }

  private func leave(_ upload: Upload) {
    let isLeftOver = interests.withLock { interests in
      guard var interest = interests[upload] else { return false }
      interest.requestCount -= 1
      interests[upload] = interest.requestCount > 0 ? interest : nil
      return interest.requestCount == 0 && interest.isFetched
    }
    // What was accepted is no longer in the staging area.
    if isLeftOver { staging.unlink(upload.id, of: upload.key) }
  }

  private func failureCount(of upload: Upload, _ source: Member) -> Int {
    interests.withLock { $0[upload]?.failureCounts[source] ?? 0 }
  }

  private func change(_ upload: Upload, _ change: (inout Interest) -> Void) {
    interests.withLock { interests in
      if var interest = interests[upload] {
        change(&interest)
        interests[upload] = interest
      }
    }
  }
}
