import KVCluster
import KVCore
import KVHTTP
import KVLinux
import KVReplica

/// The steps of a completion that differ between S3 multipart uploads and resumable uploads.
protocol UploadKind {
  /// Whether the client stated the conditions in the current request, rather than when the upload began.
  var restatesConditions: Bool { get }

  /// Classifies the key's current value for the completion. Throws to refuse the request without an attempt to write.
  mutating func finding(_ present: CurrentValue) throws(ExchangeError) -> Completion.Finding

  /// Stores the value under `conditions`, with the idempotency key `key` unless the client has supplied its own.
  mutating func store(
    _ upload: inout PartUpload, if conditions: Preconditions, as key: IdempotencyKey
  ) async throws(ExchangeError)

  /// The error for the client if an earlier request may have stored the value.
  var inDoubtError: ExchangeError { get }
}

/// The state of a key's current value, as read from a majority of its owners.
struct CurrentValue: Sendable {
  /// The value's head as clients see it; nil if the value is absent or unreadable.
  let value: ValueHead?
  /// The reason why the value cannot be read. A damaged value can still be replaced.
  let damage: Failure?
  /// The checksum of the part list, if the value is in parts.
  var listChecksum: ValueChecksum?

  /// The precondition that the key is still in this state, or nil if no precondition can express that.
  var fence: Preconditions? {
    guard let value else { return damage == nil ? Preconditions(holding: nil) : nil }
    return value.checksum.map { Preconditions(holding: $0, version: value.blob) }
  }
}

extension ValueService {
  /// Reads the state of a key from a majority of its owners.
  func state(of key: Key) async throws(ExchangeError) -> CurrentValue {
    do throws(ExchangeError) {
      let head = try await head(key, consistency: .majority)
      return CurrentValue(
        value: head?.wholeValueHead ?? head, damage: nil,
        listChecksum: head?.wholeValueHead == nil ? nil : head?.checksum)
    } catch {
      guard case .refused(let failure) = error else { throw error }
      if failure.kind == .storeFailed { return CurrentValue(value: nil, damage: failure) }
      throw .refused(failure.withNothingWritten)
    }
  }
}

/// Completes an upload. Clients retry this step until they get a response; `Completion` contains the rules that make
/// that safe.
extension PartUpload {
  /// Returns once it is certain that the value was stored, by this request or an earlier one. Otherwise throws and
  /// keeps the parts.
  mutating func complete(_ kind: inout some UploadKind, after earlier: CompletionAttempts? = nil)
    async throws(ExchangeError)
  {
    var completion = Completion(
      attemptID: .random(in: 1 ... .max), after: earlier ?? record.attempts, hasOwnConditions: kind.restatesConditions)
    var failure = ExchangeError.refused(conflictFailure)
    while true {
      switch completion.step {
      case .readKey: completion.handleFinding(try kind.finding(try await values.state(of: record.key)))
      case .save(let attempts): completion.handleSaveResult(try await save(attempts))
      case .write(let conditions):
        do throws(ExchangeError) {
          let key = IdempotencyKey(record.handle)
          try await UploadLease.withRenewal(of: self) { () async throws(ExchangeError) in
            try await kind.store(&self, if: conditions, as: key)
          }
          completion.handleWriteResult(.stored)
        } catch {
          failure = error
          completion.handleWriteResult(Completion.Written(error))
        }
      case .end(.stored): return
      case .end(.failed): throw failure
      case .end(.inDoubt): throw kind.inDoubtError
      case .end(.overtaken): throw .refused(conflictFailure)
      }
    }
  }

  private mutating func save(_ attempts: CompletionAttempts) async throws(ExchangeError) -> Completion.Record {
    let before = record
    do throws(ExchangeError) { try await change { $0.attempts = attempts } } catch {
      guard error.kind == .conflict else { throw error }
      guard try await reload() else { return .gone }
    }
    if record.phase == .complete { return .complete }
    // This request may already hold a checksum of the bytes, so it gives up if the parts have changed. Other requests
    // can replace them only while the upload is open.
    return before.phase != .open || record.parts == before.parts ? .open(record.attempts) : .gone
  }
}

extension Completion.Written {
  fileprivate init(_ error: ExchangeError) {
    guard case .refused(let failure) = error, failure.isCertainlyUnwritten else {
      self = .unknown
      return
    }
    self = failure.kind == .preconditionFailed ? .refused : .failed
  }
}
