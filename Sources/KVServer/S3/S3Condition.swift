import KVCore
import KVHTTP
import KVReplica
import KVS3

/// The conditions of a write, in the terms of the store. Clients of S3 know an object by S3's tag, and the owners of a key
/// decide by the checksum: so what is there is looked at, and the write is made only if it is still that.
struct S3Condition {
  private let ifMatch: String?
  private let ifNoneMatch: String?
  /// What AWS's SDKs send unchanged with each attempt of a conditional PUT. By it the owners recognise a retry, whose condition
  /// would fail against the value of the first attempt.
  let idempotencyKey: IdempotencyKey?

  init(_ head: HTTPRequestHead) {
    let conditions = S3Conditions.ofObject(head)
    (ifMatch, ifNoneMatch) = (conditions["If-Match"], conditions["If-None-Match"])
    let isConditionalPut = head.method == "PUT" && (ifMatch != nil || ifNoneMatch != nil)
    let invocation = isConditionalPut ? head.fields["amz-sdk-invocation-id"] : nil
    idempotencyKey = invocation.flatMap { try? IdempotencyKey(parsing: $0) }
  }

  /// That the object has an ETag, if there is one.
  init(ifMatch: String?) { (self.ifMatch, ifNoneMatch, idempotencyKey) = (ifMatch, nil, nil) }

  /// Whether the client states none.
  var isEmpty: Bool { ifMatch == nil && ifNoneMatch == nil }

  /// The fields of the request that writes, or why it must not be made.
  func fields(for key: Key, _ values: LargeValues) async throws(ExchangeError) -> HTTPFields {
    if ifMatch == nil, ifNoneMatch.map({ $0 == "*" }) ?? true {
      return ifNoneMatch == nil ? [:] : ["If-None-Match": "*"]
    }
    return try fields(given: CurrentValue(value: try await values.head(key), damage: nil))
  }

  /// The fields of a request that writes only over the bytes of that state, if the client has conditions; or why it must not be made.
  func fields(given present: CurrentValue) throws(ExchangeError) -> HTTPFields {
    if isEmpty { return [:] }
    if let damage = present.damage { throw .refused(damage) }
    guard let value = present.value else {
      // S3 says so where it would otherwise be a condition that does not hold.
      if ifMatch != nil { throw ExchangeError(S3Error(.noSuchKey)) }
      return ["If-None-Match": "*"]
    }
    let tag = S3Object(value).tag
    if let ifMatch, !Self.names(ifMatch, tag) { return try failed("If-Match") }
    if let ifNoneMatch, Self.names(ifNoneMatch, tag) { return try failed("If-None-Match") }
    return ["If-Match": value.checksum.map { "\"\($0.entityTag)\"" } ?? "*"]
  }

  /// Only the owners know whether the value is that of an earlier attempt. They get a condition that lets nothing else pass.
  private func failed(_ name: String) throws(ExchangeError) -> HTTPFields {
    if idempotencyKey != nil { return ["If-Match": "\"never\""] }
    throw ExchangeError(S3Error(.preconditionFailed, details: [.condition: name]))
  }

  private static func names(_ condition: String, _ tag: String) -> Bool {
    condition == "*" || condition.split(separator: ",").contains { $0.drop { $0 == " " } == "\"\(tag)\"" }
  }
}
