import KVCore
import KVHTTP

/// A bucket's policy, as rules of public access. A policy that says anything else is refused whole.
package struct S3BucketPolicy: Equatable, Sendable {
  /// As in S3.
  package static let bytesMax = 20 << 10
  fileprivate static let version = "2012-10-17"

  /// As the client wrote it. Tools compare what they get with what they have put.
  package let text: [UInt8]
  /// One for each prefix.
  package private(set) var rules: [PrefixRule] = []

  package init(_ text: [UInt8], for bucket: S3BucketRules) throws(S3Error) {
    guard text.count <= Self.bytesMax else { throw .malformedPolicy("it has more than \(Self.bytesMax) bytes") }
    self.text = text
    let openings = try Self.statements(text, bucket).flatMap(\.openings)
    var permissions: [[UInt8]: Set<Permission>] = [:]
    for opening in openings where !opening.action.isPart {
      if let permission = opening.action.permission { permissions[opening.prefix, default: []].insert(permission) }
    }
    let sorted = permissions.sorted { $0.key.lexicographicallyPrecedes($1.key) }
    rules = sorted.map { PrefixRule(prefix: $0.key, .publicAccess(PublicAccess($0.value))) }
    let grants = Grants(sorted.map { Grant($0.value, prefix: $0.key) })
    for opening in openings where opening.action.isPart {
      guard let permission = opening.action.permission, !grants.permit(Need(permission, keys: opening.prefix)) else {
        continue
      }
      throw .impossiblePolicy("\(opening.name.quoted) needs \(permission.actionOfS3) for the same keys")
    }
  }

  private static func statements(_ text: [UInt8], _ bucket: S3BucketRules) throws(S3Error) -> [PolicyStatement] {
    let document: PolicyValue
    do throws(JSONError) { document = try PolicyValue(parsing: text) } catch { throw .malformedPolicy("\(error)") }
    guard let members = document.members, let statements = members["Statement"] else {
      throw .malformedPolicy("it has no Statement")
    }
    if let other = members.keys.sorted().first(where: { !["Version", "Id", "Statement"].contains($0) }) {
      throw .malformedPolicy("it cannot have \(other.quoted)")
    }
    let stated = members["Version"].map { $0.text ?? "" }
    guard [nil, version, "2008-10-17"].contains(stated) else { throw .malformedPolicy("its Version is not \(version)") }
    return try statements.values.map { value throws(S3Error) in
      try PolicyStatement(value, for: bucket, hasVariables: stated == version)
    }
  }
}

extension Permission {
  fileprivate var actionOfS3: String {
    switch self {
    case .read: "s3:GetObject"
    case .create, .write: "s3:PutObject"
    case .delete: "s3:DeleteObject"
    case .list: "s3:ListBucket"
    case .status, .manage, .purge: preconditionFailure("\(self) is never public")
    }
  }
}

extension S3BucketRules {
  /// Replaces what the bucket opens to all clients, apart from its ACL; nil removes it.
  package func setPolicy(_ policy: S3BucketPolicy?, in settings: inout SharedSettings) {
    settings.setPolicy(of: bucket, text: policy?.text, rules: policy?.rules ?? [])
  }

  /// The answer to GetBucketPolicy: the client's own text, or one that says the rules if kvctl has changed them.
  package func policyDocument(_ settings: SharedSettings) throws(S3Error) -> [UInt8] {
    if let text = settings.policyTexts[bucket] { return text }
    let statements = all(in: settings).filter { $0.publicAccess?.isAccessList == false }.flatMap(statements)
    guard !statements.isEmpty else { throw S3Error(.noSuchBucketPolicy) }
    var policy = JSONObject()
    policy.add("Version", S3BucketPolicy.version)
    policy.add("Statement", [statement(["s3:GetBucketLocation"], on: bucket)] + statements)
    return policy.bytes
  }

  private func statements(_ rule: PrefixRule) -> [JSONObject] {
    let permissions = rule.publicAccess?.permissions ?? []
    let scalars = String(decoding: rule.prefix.dropFirst(prefix.count), as: UTF8.self).unicodeScalars
    let pattern = scalars.map { "*?$".unicodeScalars.contains($0) ? "${\($0)}" : "\($0)" }.joined() + "*"
    var statements: [JSONObject] = []
    let actions = [Permission.read, .write, .delete].filter(permissions.contains).map(\.actionOfS3)
    if !actions.isEmpty { statements.append(statement(actions, on: "\(bucket)/\(pattern)")) }
    if permissions.contains(.create), !permissions.contains(.write) {
      statements.append(
        statement(["s3:PutObject"], on: "\(bucket)/\(pattern)", if: ("Null", PolicyStatement.creationKey, "false")))
    }
    if permissions.contains(.list) {
      let condition = rule.prefix == prefix ? nil : ("StringLike", "s3:prefix", pattern)
      statements.append(statement(["s3:ListBucket"], on: bucket, if: condition))
    }
    return statements
  }

  private func statement(
    _ actions: [String], on resource: String, if condition: (operator: String, key: String, value: String)? = nil
  ) -> JSONObject {
    var (statement, principal) = (JSONObject(), JSONObject())
    principal.add("AWS", ["*"])
    statement.add("Effect", "Allow")
    statement.add("Principal", principal)
    statement.add("Action", actions)
    statement.add("Resource", [PolicyStatement.resourceMark + resource])
    guard let condition else { return statement }
    var (test, tests) = (JSONObject(), JSONObject())
    test.add(condition.key, [condition.value])
    tests.add(condition.operator, test)
    statement.add("Condition", tests)
    return statement
  }
}
