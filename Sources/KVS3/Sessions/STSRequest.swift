import KVCore
import KVHTTP

/// A call of the Security Token Service (STS). Its parameters are in a form body, in the query, or in both.
package enum STSRequest: Sendable {
  case assumeRole(Terms)
  case getCallerIdentity

  /// The name, lifetime and policy that the client requests for a temporary access key.
  package struct Terms: Sendable {
    /// Nil if the client names no session, as MinIO's libraries do.
    package let sessionName: String?
    package let seconds: Int
    package let policy: SessionPolicy?
  }

  package static let bodyBytesMax = 64 << 10
  /// Enough for AWS's 50 session tags, each of which may take three parameters.
  private static let parametersMax = 192
  private static let defaultSeconds = 3600
  /// The parameters of AssumeRole that cannot narrow a session's permissions here, without the suffix of a list.
  private static let ignoredParameters: Set<Substring> = [
    "Version", "RoleArn", "ExternalId", "SourceIdentity", "Tags", "TransitiveTagKeys", "ProvidedContexts",
  ]

  /// Returns whether a head is meant for STS: it is signed for that service, or is a POST of a form or an action to
  /// the root.
  static func isAddressed(by head: HTTPRequestHead, isBucketHost: Bool) -> Bool {
    let hasAction =
      head.target.query != nil && head.target.encodedParameters.contains { $0.starts(with: "Action=".utf8) }
    guard head.method == "POST" || hasAction else { return false }
    let credential = head.fields["Authorization"] ?? (try? S3Query(head.target))?["X-Amz-Credential"]
    if credential?.contains("/sts/aws4_request") == true { return true }
    let isForm = head.fields["Content-Type"]?.lowercased().hasPrefix("application/x-www-form-urlencoded") == true
    return head.method == "POST" && !isBucketHost && head.target.path == [HTTPByte.slash] && (hasAction || isForm)
  }

  /// Returns the call's parameters, without those of a presigned URL. Throws unless the action is implemented.
  package static func parameters(_ head: HTTPRequestHead, body: [UInt8]) throws(S3Error) -> [String: [UInt8]] {
    let all: [HTTPQuery.Parameter]
    do throws(HTTPSyntaxError) {
      all = try HTTPQuery(head.target.query).parameters + HTTPQuery(body, countMax: parametersMax).parameters
    } catch {
      throw S3Error(.validationError, error.reason)
    }
    var parameters: [String: [UInt8]] = [:]
    for parameter in all where !parameter.name.hasPrefix("X-Amz-") {
      guard parameters.updateValue(parameter.value, forKey: parameter.name) == nil else {
        throw S3Error(.validationError, "the parameter \(parameter.name.quoted) came twice")
      }
    }
    let action = String(decoding: parameters["Action"] ?? [], as: UTF8.self)
    guard action == "AssumeRole" || action == "GetCallerIdentity" else {
      throw S3Error(
        .invalidAction,
        "the Action \(action.quoted) is not implemented; use AssumeRole with any RoleArn, or GetCallerIdentity")
    }
    return parameters
  }

  /// Interprets the result of `parameters`. This parses the policy, so authenticate the client first.
  package init(_ parameters: [String: [UInt8]]) throws(S3Error) {
    var parameters = parameters
    guard parameters.removeValue(forKey: "Action")?[...].equals("AssumeRole") == true else {
      self = .getCallerIdentity
      return
    }
    let name = parameters.removeValue(forKey: "RoleSessionName")?[...].text
    guard name.map(Session.isName) != false else {
      throw S3Error(
        .validationError, "RoleSessionName needs 1 to \(Session.nameBytesMax) letters, digits or signs of _+=,.@-")
    }
    let (duration, range) = (parameters.removeValue(forKey: "DurationSeconds"), Session.lifetimeSeconds)
    guard let seconds = duration.map({ Int(decimalDigits: $0) }) ?? Self.defaultSeconds, range.contains(seconds) else {
      throw S3Error(.validationError, "DurationSeconds is not a number from \(range.lowerBound) to \(range.upperBound)")
    }
    let policy = try parameters.removeValue(forKey: "Policy").map(SessionPolicy.init)
    // Libraries send an empty list as its name without a value.
    if parameters["PolicyArns"]?.isEmpty == true { parameters["PolicyArns"] = nil }
    // Ignoring a misspelled or managed policy would give the session more than the client intends.
    if let other = parameters.keys.filter({ !Self.ignoredParameters.contains($0.prefix { $0 != "." }) }).min() {
      throw S3Error(.validationError, "the parameter \(other.quoted) is not supported; limit a session with Policy")
    }
    self = .assumeRole(Terms(sessionName: name, seconds: seconds, policy: policy))
  }
}
