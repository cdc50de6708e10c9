import KVCore
import KVHTTP
import KVReplica
import KVS3

/// What is known of the completion of an upload before the object is made.
///
/// The object and the upload are two keys, and a node may die when the one is made and the other not yet forgotten. So what the
/// object's key holds is recorded first. When the client repeats its request, a key that holds something else by now has been
/// written since, and stays as it is: the object came before, or counts as replaced at once.
struct S3CompletionBegun: Sendable {
  /// The upload's identifier.
  let id: String
  /// What the object's key holds.
  let present: S3KeyState
  /// The record of an earlier request, if there is one.
  fileprivate let recorded: S3Properties?

  fileprivate init(_ id: String, present: S3KeyState, recorded: S3Properties?) {
    (self.id, self.present, self.recorded) = (id, present, recorded)
  }

  /// Whether an earlier request has recorded what the key held.
  var isRecorded: Bool { recorded != nil }

  /// What an earlier request has made; nil if the object is still to be made.
  func object(_ exchange: S3Exchange) throws(ExchangeError) -> S3Object? {
    if let value = present.value, S3Properties(value.fields).uploadID == id { return S3Object(value) }
    // Whether a condition held is not known, so that it is looked at anew.
    guard let recorded, let replaced = recorded.replaced, replaced != present.text, S3Condition(exchange.head).isEmpty
    else { return nil }
    // Damage comes and goes without a write: then no node can tell whether the object was made.
    let isDamaged = present.damage != nil || replaced == S3KeyState.damaged
    guard !isDamaged, !present.hasSameBytes(as: replaced) else {
      throw ExchangeError(
        S3Error(
          .operationAborted,
          "an earlier request may have completed the upload, and the object has been written since; upload it anew"))
    }
    return S3Object(recorded, digests: nil, nil)
  }
}

/// What a key holds, as far as a later request has to know it again.
struct S3KeyState: Sendable {
  let value: ValueHead?
  /// Why the value cannot be read. It can be replaced all the same.
  let damage: Failure?

  fileprivate static let damaged = "damaged"

  /// The state in a word.
  var text: String {
    if damage != nil { return Self.damaged }
    guard let value else { return "nothing" }
    return "\(value.checksum?.entityTag ?? "unknown"),\(value.modifiedAt.secondsSince1970)"
  }

  /// Whether a state of that text was that of the same bytes. Either only their tags were changed since, or they were put back.
  func hasSameBytes(as earlier: String) -> Bool {
    value?.checksum.map { earlier.hasPrefix("\($0.entityTag),") } ?? false
  }

  /// The fields of a request that writes the key only if it is still in this state.
  var condition: HTTPFields {
    if damage == nil, value == nil { return ["If-None-Match": "*"] }
    return ["If-Match": value?.checksum.map { "\"\($0.entityTag)\"" } ?? "*"]
  }
}

extension S3Gateway {
  /// Looks up what is known of the completion of an upload.
  func completionBegun(_ id: String, _ exchange: S3Exchange) async throws(ExchangeError) -> S3CompletionBegun {
    let present = try await keyState(exchange.key)
    let upload = exchange.upload(id)
    let recorded = upload.isPossible ? try await head(upload.completion) : nil
    return S3CompletionBegun(id, present: present, recorded: recorded.map { S3Properties($0.fields) })
  }

  private func keyState(_ key: Key) async throws(ExchangeError) -> S3KeyState {
    do throws(ExchangeError) {
      return S3KeyState(value: try await values.head(key), damage: nil)
    } catch {
      guard case .refused(let failure) = error, failure.kind == .storeFailed else { throw error }
      return S3KeyState(value: nil, damage: failure)
    }
  }

  /// Records, durably, what the object's key holds before the object is made, and what the client will be told of the object.
  /// False if a request at the same time was faster.
  func record(
    _ object: S3Properties, _ begun: S3CompletionBegun, _ exchange: S3Exchange
  ) async throws(ExchangeError) -> Bool {
    var properties = S3Properties()
    (properties.tag, properties.checksum, properties.replaced) = (object.tag, object.checksum, begun.present.text)
    return try await put(exchange.upload(begun.id).completion, properties, if: ["If-None-Match": "*"])
  }

  /// Whether the object was not made because its key had been written meanwhile. Where the client is going to be refused, the
  /// record goes: its next request is a new one, and replaces what is there then.
  func isOvertaken(
    _ failure: Failure, _ begun: S3CompletionBegun, _ exchange: S3Exchange
  ) async throws(ExchangeError) -> Bool {
    let isOvertaken = failure.kind == .preconditionFailed
    let isRefused = isOvertaken ? !S3Condition(exchange.head).isEmpty : failure.isFinal
    if isRefused, !begun.isRecorded { try await values.delete(try Self.key(exchange.upload(begun.id).completion)) }
    return isOvertaken
  }
}
