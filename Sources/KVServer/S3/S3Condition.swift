import KVCore
import KVHTTP
import KVReplica
import KVS3

/// Translates the conditions of an S3 write into the store's terms. S3 clients identify an object by its S3 ETag,
/// whereas a key's owners compare checksums. The gateway therefore evaluates the condition against the current value,
/// and writes only if that value is unchanged.
struct S3Condition {
  private let ifMatch: String?
  private let ifNoneMatch: String?
  /// The invocation ID that AWS's SDKs repeat with each attempt of a conditional PUT. It lets the owners recognize a
  /// retry, whose condition would otherwise fail against the value that the first attempt stored.
  let idempotencyKey: IdempotencyKey?

  init(_ head: HTTPRequestHead) {
    let conditions = S3Conditions.ofObject(head)
    (ifMatch, ifNoneMatch) = (conditions["If-Match"], conditions["If-None-Match"])
    let isConditionalPut = head.method == "PUT" && (ifMatch != nil || ifNoneMatch != nil)
    let invocation = isConditionalPut ? head.fields["amz-sdk-invocation-id"] : nil
    idempotencyKey = invocation.flatMap { try? IdempotencyKey(parsing: $0) }
  }

  /// Creates an If-Match condition, or an empty condition if `ifMatch` is nil.
  init(ifMatch: String?) { (self.ifMatch, ifNoneMatch, idempotencyKey) = (ifMatch, nil, nil) }

  /// Whether the client states no condition.
  var isEmpty: Bool { ifMatch == nil && ifNoneMatch == nil }

  /// Returns the conditional headers for the store's write request. Throws if the client's condition fails.
  func fields(for key: Key, _ values: LargeValues) async throws(ExchangeError) -> HTTPFields {
    if ifMatch == nil, ifNoneMatch.map({ $0 == "*" }) ?? true {
      return ifNoneMatch == nil ? [:] : ["If-None-Match": "*"]
    }
    return try fields(given: CurrentValue(value: try await values.head(key), damage: nil))
  }

  /// Evaluates the client's conditions against `present`, and returns headers that allow a write only over that state.
  /// Throws if a condition fails.
  func fields(given present: CurrentValue) throws(ExchangeError) -> HTTPFields {
    if isEmpty { return [:] }
    if let damage = present.damage { throw .refused(damage) }
    guard let value = present.value else {
      // S3 reports NoSuchKey here instead of a failed precondition.
      if ifMatch != nil { throw ExchangeError(S3Error(.noSuchKey)) }
      return ["If-None-Match": "*"]
    }
    let tag = S3Object(value).tag
    if let ifMatch, !Self.matches(ifMatch, tag) { return try failUnlessRetry("If-Match") }
    if let ifNoneMatch, Self.matches(ifNoneMatch, tag) { return try failUnlessRetry("If-None-Match") }
    return ["If-Match": value.checksum.map { "\"\($0.entityTag)\"" } ?? "*"]
  }

  /// Throws PreconditionFailed, unless the request may be a retry. Only the owners know whether an earlier attempt
  /// stored the value, so they get a condition that only such a retry can pass.
  private func failUnlessRetry(_ name: String) throws(ExchangeError) -> HTTPFields {
    if idempotencyKey != nil { return ["If-Match": "\"never\""] }
    throw ExchangeError(S3Error(.preconditionFailed, details: [.condition: name]))
  }

  private static func matches(_ condition: String, _ tag: String) -> Bool {
    condition == "*" || condition.split(separator: ",").contains { $0.drop { $0 == " " } == "\"\(tag)\"" }
  }
}
