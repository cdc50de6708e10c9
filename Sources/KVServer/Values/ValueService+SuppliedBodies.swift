import KVCluster
import KVCore
import KVHTTP
import KVLinux
import KVReplica
import KVStore
import KVWire

/// Request bodies that the node supplies itself, piece by piece, as the handler reads them.
extension RequestBody {
  /// Returns the next bytes of a body, or nil at its end.
  typealias Supplier = () async throws(ExchangeError) -> ArraySlice<UInt8>?

  /// Calls `use` with a body that `next` supplies. If `next` throws, the body is aborted and that error is rethrown.
  static func supplied<Outcome>(
    by next: Supplier, to use: (inout RequestBody) async throws(ExchangeError) -> Outcome
  ) async throws(ExchangeError) -> Outcome {
    var failure: ExchangeError?
    let outcome = await withoutActuallyEscaping(next) { next in
      var body = RequestBody(of: [])
      body.reader = BodyReader { () async -> BodyReader.SupplierEvent in
        do throws(ExchangeError) { return try await next().map { .bytes($0) } ?? .end } catch {
          failure = error
          return .failed
        }
      }
      return await Result(of: { () async throws(ExchangeError) in try await use(&body) })
    }
    if let failure { throw failure }
    return try outcome.get()
  }
}

/// Reads stored values for the node's own use. All such reads go through these functions, which verify the bytes.
extension ValueService {
  /// The maximum number of attempts when copies of the sources turn out to be damaged.
  private static let readAttemptsMax = 32

  /// Calls `use` with a body that consists of the bytes of `files`. If a copy is damaged, its owners are notified, and
  /// `use` is called again with another copy.
  func withBody<Outcome>(
    of files: [SourceFile], about subject: String, _ use: (inout RequestBody) async throws(ExchangeError) -> Outcome
  ) async throws(ExchangeError) -> Outcome {
    var (damages, readingCount): ([Key: SourceReading.Damage], Int) = ([:], 0)
    while true {
      readingCount += 1
      let reading = SourceReading(files, avoiding: damages, about: subject, self)
      let outcome = await Result(of: { () async throws(ExchangeError) in
        try await RequestBody.supplied(by: reading.next, to: use)
      })
      await reading.close()
      guard case .failure(let error) = outcome, let (key, fault) = reading.damaged, readingCount < Self.readAttemptsMax
      else {
        return try outcome.get()
      }
      damages[key]?.failureCount += 1
      guard damages[key] == nil else { continue }
      damages[key] = SourceReading.Damage(
        version: await reportDamage(of: key), error: fault == .wrongBytes ? nil : error)
    }
  }

  /// Returns the verified bytes of an answer that carries a whole value, or nil if the value is larger than `bytesMax`.
  func bytes(of answer: Answer, to request: ValueRequest, max bytesMax: Int) async throws(ExchangeError) -> [UInt8]? {
    guard case .value(let head) = answer.response, head.byteCount <= bytesMax else { return nil }
    let bytes = VerifiedBytes(of: answer.value, head, about: "\(request.subject): the stored value", local.store)
    do throws(ExchangeError) {
      return try await bytes.closeAfter { () async throws(ExchangeError) in
        var all: [UInt8] = []
        while let piece = try await bytes.next() { all += piece }
        return all
      }
    } catch {
      if bytes.fault == .wrongBytes { await reportDamage(of: request.key) }
      throw error
    }
  }

  /// Sends a request for a specific blob to one host, even if the key would not be routed to that host.
  func answer(_ request: ValueRequest, at host: String) async throws(ExchangeError) -> Answer {
    let cluster = current.value
    guard host != cluster.configuration.nodeName, let peer = cluster.topology.peer(named: host) else {
      return try await answer(request)
    }
    var body = RequestBody(of: [])
    return try await relay.serve(request, at: peer, or: [], cluster, &body)
  }

  /// Asks every owner to verify its copy, because a reader cannot tell which of them sent the wrong bytes. An owner
  /// that misses the request finds the damage in its next scrub. Returns the value's blob ID.
  @discardableResult
  private func reportDamage(of key: Key) async -> BlobID? {
    guard let version = try? await head(key)?.blob else { return nil }
    let request = ValueRequest(.verify, blob: version, of: key)
    _ = await current.value.topology.ownerNames(of: key.slot).requestEach { owner throws(ExchangeError) in
      try await self.answer(request, at: owner)
    }
    return version
  }
}

/// Verifies local values in the background after a reader has received wrong bytes.
final class SuspectVerifier: Sendable {
  private let store: Store
  private let backgroundTasks: BackgroundTasks
  private let keyLocks = KeyLocks()

  init(_ store: Store, _ backgroundTasks: BackgroundTasks) {
    (self.store, self.backgroundTasks) = (store, backgroundTasks)
  }

  /// Starts to verify a blob, which is quarantined if it is damaged. `QuarantineWatch` then logs the damage and starts
  /// the repair.
  func verify(_ version: BlobID, of key: Key) {
    // A blob that cannot be verified now is left to the next scrub.
    _ = backgroundTasks.submit(about: nil) { [store, keyLocks] in
      _ = await keyLocks.withLock(of: key) { try? await store.verifier.verify(version, of: key) }
    }
  }
}
