import KVCore
import KVHTTP

/// A bucket policy, translated into public access rules. A policy that contains anything else is rejected entirely.
package struct S3BucketPolicy: Equatable, Sendable {
  /// The maximum size of a policy, as in S3.
  package static let bytesMax = 20 << 10

  /// The policy exactly as the client wrote it, because tools compare what they read back with what they wrote.
  package let text: [UInt8]
  /// The public rules, and then the denials.
  package private(set) var rules: [PrefixRule] = []

  /// Parses a policy. Each Deny must restrict something that the policy or the `present` rules allow, or already be
  /// among those rules, so that a policy that was read can always be put back.
  package init(_ text: [UInt8], for bucket: S3BucketRules, present: [PrefixRule] = []) throws(S3Error) {
    self.text = text
    let statements = try Self.statements(text, bucket)
    let (allowed, denials) = (statements.filter { !$0.isDenial }.flatMap(\.clauses), statements.filter(\.isDenial))
    let staying = present.filter { $0.overlaps(bucket.prefix) && !(bucket.contains($0) && $0.isFromBucketPolicy) }
    let open = PolicyAccessIndex(
      allowed.compactMap(\.access) + staying.flatMap { PolicyAccess.all(of: $0.publicAccess, $0) })
    let presentDenials = Set(present.filter(bucket.contains).flatMap { PolicyAccess.all(of: $0.denial, $0) })
    // In S3, a Deny also applies to access keys. Reject one that has no effect here, since its author may rely on that.
    for denied in denials.map(\.clauses) {
      if denied.compactMap(\.access).contains(where: open.isRestricted) { continue }
      let stored = denied.filter(\.makesRule).compactMap(\.access)
      if !stored.isEmpty, presentDenials.isSuperset(of: stored) { continue }
      throw .unsupportedPolicy(
        "a Deny takes nothing out of what is public; limit an access key with kvctl access-key new NAME --prefix PREFIX"
      )
    }
    rules = try Self.rules(allowed, isDenial: false) + Self.rules(denials.flatMap(\.clauses), isDenial: true)
  }

  /// Returns whether the text is a valid policy that results in no rule. This is cheaper than translating it.
  package static func hasNoEffect(_ text: [UInt8], on bucket: S3BucketRules) -> Bool {
    (try? statements(text, bucket))?.allSatisfy { !$0.clauses.contains(where: \.makesRule) } ?? false
  }

  /// Returns whether the policy denies something that `grants` may allow.
  package func deniesAny(of grants: Grants) -> Bool {
    rules.contains { rule in
      (rule.denial?.permissions ?? []).flatMap(\.implied).contains { grants.permitAny($0, below: rule.prefix) }
    }
  }

  /// Returns one rule for each set of keys, and a separate rule for their old versions.
  private static func rules(_ clauses: [PolicyStatement.Clause], isDenial: Bool) throws(S3Error)
    -> [PrefixRule]
  {
    let wholes = PolicyAccessIndex(clauses.filter { !$0.action.isPart }.compactMap(\.access))
    var found: [(keys: PolicyKeys, access: PublicAccess)] = []
    var positions: [Bool: [PolicyKeys: Int]] = [:]
    for clause in clauses {
      guard let permission = clause.action.permission else { continue }
      let isOfVersions = clause.action.isOfVersions
      guard !clause.action.isPart || isDenial && isOfVersions || wholes.includes(permission, for: clause.keys) else {
        throw .unsupportedPolicy("\(clause.name.quoted) needs \(permission.actionOfS3) for the same keys")
      }
      guard clause.makesRule else { continue }
      if let index = positions[isOfVersions]?[clause.keys] {
        found[index].access.permissions.insert(permission)
      } else {
        var access = PublicAccess([permission])
        (access.pattern, access.appliesToOldVersions) = (clause.keys.pattern, isOfVersions)
        positions[isOfVersions, default: [:]][clause.keys] = found.count
        found.append((clause.keys, access))
      }
    }
    return found.sorted { $0.keys.prefix.lexicographicallyPrecedes($1.keys.prefix) }.map {
      PrefixRule(prefix: $0.keys.prefix, isDenial ? .denial($0.access) : .publicAccess($0.access))
    }
  }

  private static func statements(_ text: [UInt8], _ bucket: S3BucketRules) throws(S3Error) -> [PolicyStatement] {
    guard text.count <= bytesMax else { throw .malformedPolicy("it has more than \(bytesMax) bytes") }
    let document = try PolicyDocument(text)
    return try document.statements.map { value throws(S3Error) in
      try PolicyStatement(value, for: bucket, hasVariables: document.hasVariables)
    }
  }
}

extension PolicyStatement.Clause {
  fileprivate var makesRule: Bool { action.permission != nil && (!action.isPart || action.isOfVersions) }

  fileprivate var access: PolicyAccess? {
    action.permission.map { PolicyAccess(kind: .init(permission: $0, isOfVersions: action.isOfVersions), keys: keys) }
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
  /// Replaces the bucket's public rules, except that of its ACL; nil removes them.
  package func setPolicy(_ policy: S3BucketPolicy?, in settings: inout SharedSettings) {
    settings.setPolicy(of: bucket, text: policy?.text, rules: policy?.rules ?? [])
  }

  /// Returns the response to GetBucketPolicy: the client's original text, or a policy generated from the rules if kvctl
  /// has changed them.
  package func policyDocument(_ settings: SharedSettings) throws(S3Error) -> [UInt8] {
    if let text = settings.policyTexts[bucket] { return text }
    let statements = all(in: settings).filter(\.isFromBucketPolicy).flatMap(statements)
    guard !statements.isEmpty else { throw S3Error(.noSuchBucketPolicy) }
    var policy = JSONObject()
    policy.add("Version", PolicyDocument.version)
    policy.add("Statement", [statement("Allow", ["s3:GetBucketLocation"], on: bucket)] + statements)
    return policy.bytes
  }

  private func statements(_ rule: PrefixRule) -> [JSONObject] {
    guard let access = rule.publicAccess ?? rule.denial else { return [] }
    let literal = rule.prefix.dropFirst(prefix.count).map(KeyPattern.Element.byte)
    let pattern = KeyPattern.text(literal + (access.pattern?.elements ?? [.anyText]))
    let (permissions, effect, keys) = (
      access.permissions, rule.denial == nil ? "Allow" : "Deny", "\(bucket)/\(pattern)"
    )
    var statements: [JSONObject] = []
    let actions = [Permission.read, .write, .delete].filter(permissions.contains).map {
      $0.actionOfS3 + (access.appliesToOldVersions ? "Version" : "")
    }
    if !actions.isEmpty { statements.append(statement(effect, actions, on: keys)) }
    if permissions.contains(.create), !permissions.contains(.write) {
      statements.append(
        statement(effect, ["s3:PutObject"], on: keys, if: ("Null", PolicyStatement.createOnlyConditionKey, "false")))
    }
    if permissions.contains(.list) {
      let condition = rule.prefix == prefix ? nil : ("StringLike", "s3:prefix", pattern)
      statements.append(
        statement(
          effect, [access.appliesToOldVersions ? "s3:ListBucketVersions" : "s3:ListBucket"], on: bucket, if: condition))
    }
    return statements
  }

  private func statement(
    _ effect: String, _ actions: [String], on resource: String,
    if condition: (operator: String, key: String, value: String)? = nil
  ) -> JSONObject {
    var (statement, principal) = (JSONObject(), JSONObject())
    principal.add("AWS", ["*"])
    statement.add("Effect", effect)
    statement.add("Principal", principal)
    statement.add("Action", actions)
    statement.add("Resource", [PolicyStatement.resourceARNPrefix + resource])
    guard let condition else { return statement }
    var (test, tests) = (JSONObject(), JSONObject())
    test.add(condition.key, [condition.value])
    tests.add(condition.operator, test)
    statement.add("Condition", tests)
    return statement
  }
}
