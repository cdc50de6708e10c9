import KVCluster
import KVCore
import KVHTTP
import KVLinux
import KVReplica

/// What differs between the kinds of upload when one is completed.
protocol UploadKind {
  /// Whether the client has stated conditions with this very request.
  var restatesConditions: Bool { get }

  /// What the key's value means for the upload. Throws if the client is refused without an attempt.
  mutating func finding(_ present: CurrentValue) throws(ExchangeError) -> Completion.Finding

  /// Stores the value under those conditions and with that idempotency key, unless the client has one of its own.
  mutating func store(
    _ upload: inout PartUpload, if conditions: Preconditions, as key: IdempotencyKey
  ) async throws(ExchangeError)

  /// What the client is told if an earlier request may have stored the value.
  var doubt: ExchangeError { get }
}

/// What a key holds.
struct CurrentValue: Sendable {
  /// As clients see it.
  let value: ValueHead?
  /// Why the value cannot be read. It can be replaced all the same.
  let damage: Failure?
  /// The checksum of its list, if the value is in parts.
  var listChecksum: ValueChecksum?

  /// The condition that the key still holds this; nil if no condition names it.
  var fence: Preconditions? {
    guard let value else { return damage == nil ? Preconditions(holding: nil) : nil }
    return value.checksum.map { Preconditions(holding: $0, version: value.upload) }
  }
}

extension ValueService {
  /// What a majority of its owners say of a key.
  func state(of key: Key) async throws(ExchangeError) -> CurrentValue {
    do throws(ExchangeError) {
      let head = try await head(key, consistency: .majority)
      return CurrentValue(
        value: head?.whole ?? head, damage: nil, listChecksum: head?.whole == nil ? nil : head?.checksum)
    } catch {
      guard case .refused(let failure) = error else { throw error }
      if failure.kind == .storeFailed { return CurrentValue(value: nil, damage: failure) }
      throw .refused(failure.withNothingWritten)
    }
  }
}

/// The end of an upload, which a client repeats until it has an answer. `Completion` has the rules.
extension PartUpload {
  /// Returns once it is proved that the value was stored, by this request or an earlier one. Otherwise the parts stay.
  mutating func complete(_ kind: inout some UploadKind, after earlier: CompletionAttempts? = nil)
    async throws(ExchangeError)
  {
    var completion = Completion(
      name: .random(in: 1 ... .max), after: earlier ?? record.attempts, restates: kind.restatesConditions)
    var failure = ExchangeError.refused(overtaken)
    while true {
      switch completion.step {
      case .look: completion.found(try kind.finding(try await values.state(of: record.key)))
      case .save(let attempts): completion.saved(try await save(attempts))
      case .write(let conditions):
        do throws(ExchangeError) {
          try await kind.store(&self, if: conditions, as: IdempotencyKey(record.handle))
          completion.wrote(.stored)
        } catch {
          failure = error
          completion.wrote(Completion.Written(error))
        }
      case .end(.stored): return
      case .end(.failed): throw failure
      case .end(.inDoubt): throw kind.doubt
      case .end(.overtaken): throw .refused(overtaken)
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
    // The request may know a checksum of the bytes. Only while an upload is open can others replace them.
    return before.phase != .open || record.parts == before.parts ? .open(record.attempts) : .gone
  }
}

extension Completion.Written {
  fileprivate init(_ error: ExchangeError) {
    guard case .refused(let failure) = error, failure.isFinal else {
      self = .unknown
      return
    }
    self = failure.kind == .preconditionFailed ? .refused : .failed
  }
}
