import KVCore
import KVHTTP

/// One action on one resource, in the terms of an IAM policy. An S3 request may need several.
package struct PolicyRequest: Equatable, Sendable, CustomStringConvertible {
  package enum ConditionKey: String, Sendable {
    case prefix = "s3:prefix"
    case delimiter = "s3:delimiter"
  }

  /// The action without its service, such as `GetObject`.
  private let action: String
  /// The action as patterns match it, such as `s3:getobject`.
  let actionName: [UInt8]
  /// `bucket` or `bucket/key`.
  let resource: [UInt8]
  let context: [ConditionKey: [UInt8]]

  /// Creates a request about a bucket or, with `key`, about one of its objects.
  package init(_ action: String, bucket: String, key: [UInt8]? = nil, context: [ConditionKey: [UInt8]] = [:]) {
    (self.action, actionName, self.context) = (action, Array("s3:\(action.lowercased())".utf8), context)
    resource = Array(bucket.utf8) + (key.map { [HTTPByte.slash] + $0 } ?? [])
  }

  package var description: String {
    let prefix = context[.prefix].map { " with the prefix \(HTTPSyntaxError.quote($0.span))" } ?? ""
    return "s3:\(action) on \(PolicyStatement.resourceARNPrefix)\(PrintableText.escape(resource))\(prefix)"
  }

  /// Returns what deleting an object or one of its versions needs. `isConditional` is set if its ETag is compared.
  package static func deletion(
    of key: [UInt8], in bucket: String, isOfVersion: Bool, isConditional: Bool, _ head: HTTPRequestHead
  ) -> [PolicyRequest] {
    var actions = [isOfVersion ? "DeleteObjectVersion" : "DeleteObject"]
    if isConditional { actions.append(isOfVersion ? "GetObjectVersion" : "GetObject") }
    if isOfVersion, head.asksToBypassGovernance { actions.append("BypassGovernanceRetention") }
    return actions.map { PolicyRequest($0, bucket: bucket, key: key) }
  }
}

extension S3Copy {
  /// Returns the action `Get…` on the source, or its variant for versions. `suffix` is empty or `Tagging`.
  package func policyRequests(reading suffix: String = "") -> [PolicyRequest] {
    let action = (version == nil ? "GetObject" : "GetObjectVersion") + suffix
    return [key, keyWithPluses].compactMap(\.self).map { PolicyRequest(action, bucket: bucket, key: $0) }
  }
}
