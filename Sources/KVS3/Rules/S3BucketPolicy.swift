import KVCore
import KVHTTP

/// A bucket policy, translated into public access rules. A policy that contains anything else is rejected entirely.
package struct S3BucketPolicy: Equatable, Sendable {
  /// The maximum size of a policy, as in S3.
  package static let bytesMax = 20 << 10
  fileprivate static let version = "2012-10-17"

  /// The policy exactly as the client wrote it, because tools compare what they read back with what they wrote.
  package let text: [UInt8]
  /// The public rules, and then the denials.
  package private(set) var rules: [PrefixRule] = []

  /// Parses a policy. Each Deny must restrict something that the policy or the `present` rules allow, or already be
  /// among those rules, so that a policy that was read can always be put back.
  package init(_ text: [UInt8], for bucket: S3BucketRules, present: [PrefixRule] = []) throws(S3Error) {
    guard text.count <= Self.bytesMax else { throw .malformedPolicy("it has more than \(Self.bytesMax) bytes") }
    self.text = text
    let statements = try Self.statements(text, bucket)
    let (allowed, denials) = (statements.filter { !$0.isDenial }.flatMap(\.clauses), statements.filter(\.isDenial))
    let staying = present.filter { !(bucket.contains($0) && $0.isFromBucketPolicy) }
    // In S3, a Deny also applies to access keys. Reject one that has no effect here, since its author may rely on that.
    for denied in denials.map(\.clauses) {
      let carves = denied.contains { allowed.contains(where: $0.restricts) || staying.contains(where: $0.restricts) }
      let stored = denied.filter(\.makesRule)
      if carves || !stored.isEmpty && stored.allSatisfy({ present.contains(where: $0.isDenied) }) { continue }
      throw .unsupportedPolicy(
        "a Deny takes nothing out of what is public; limit an access key with kvctl access-key new NAME --prefix PREFIX"
      )
    }
    rules = try Self.rules(allowed, isDenial: false) + Self.rules(denials.flatMap(\.clauses), isDenial: true)
  }

  /// The policy without its rules about old versions, for hosts that do not support them.
  package var withoutVersions: S3BucketPolicy {
    var policy = self
    policy.rules.removeAll { ($0.publicAccess ?? $0.denial)?.appliesToOldVersions == true }
    return policy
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
    let wholes = clauses.filter { !$0.action.isPart }
    var found: [(keys: PolicyKeys, access: PublicAccess)] = []
    for clause in clauses {
      guard let permission = clause.action.permission else { continue }
      let isOfVersions = clause.action.isOfVersions
      guard !clause.action.isPart || isDenial && isOfVersions || wholes.contains(where: { $0.includes(clause) }) else {
        throw .unsupportedPolicy("\(clause.name.quoted) needs \(permission.actionOfS3) for the same keys")
      }
      guard clause.makesRule else { continue }
      if let index = found.firstIndex(where: {
        $0.keys == clause.keys && $0.access.appliesToOldVersions == isOfVersions
      }) {
        found[index].access.permissions.insert(permission)
      } else {
        var access = PublicAccess([permission])
        (access.pattern, access.appliesToOldVersions) = (clause.keys.pattern, isOfVersions)
        found.append((clause.keys, access))
      }
    }
    return found.sorted { $0.keys.prefix.lexicographicallyPrecedes($1.keys.prefix) }.map {
      PrefixRule(prefix: $0.keys.prefix, isDenial ? .denial($0.access) : .publicAccess($0.access))
    }
  }

  private static func statements(_ text: [UInt8], _ bucket: S3BucketRules) throws(S3Error) -> [PolicyStatement] {
    let document: PolicyValue
    do throws(JSONError) { document = try PolicyValue(parsing: text) } catch { throw .malformedPolicy("\(error)") }
    guard let members = document.nonEmptyMembers, let statements = document.members?["Statement"] else {
      throw .malformedPolicy("it has no Statement")
    }
    if let other = members.keys.sorted().first(where: { !["Version", "Id", "ID", "Statement"].contains($0) }) {
      throw .malformedPolicy("it cannot have \(other.quoted)")
    }
    let stated = members["Version"].map { $0.text ?? "" }
    guard [nil, version, "2008-10-17"].contains(stated) else { throw .malformedPolicy("its Version is not \(version)") }
    return try statements.values.map { value throws(S3Error) in
      try PolicyStatement(value, for: bucket, hasVariables: stated == version)
    }
  }
}

extension PolicyStatement.Clause {
  fileprivate var makesRule: Bool { action.permission != nil && (!action.isPart || action.isOfVersions) }

  /// Returns whether this clause, which must grant a whole permission, covers the permission and all keys of `other`.
  fileprivate func includes(_ other: Self) -> Bool { implies(other.action.permission) && keys.contains(other.keys) }

  /// Returns whether this Deny clause may restrict the Allow clause `allowed`.
  fileprivate func restricts(_ allowed: Self) -> Bool {
    action.permission != nil && implies(allowed.action.permission) && keys.overlaps(allowed.keys)
      && (!action.isOfVersions || allowed.action.isOfVersions)
  }

  /// Returns whether this Deny clause may restrict a public rule, such as that of an ACL.
  fileprivate func restricts(_ rule: PrefixRule) -> Bool {
    guard let access = rule.publicAccess, !action.isOfVersions || access.appliesToOldVersions else { return false }
    return rule.overlaps(keys.prefix) && access.permissions.contains(where: implies)
  }

  fileprivate func isDenied(by rule: PrefixRule) -> Bool {
    guard let denial = rule.denial, let permission = action.permission else { return false }
    return (rule.prefix, denial.pattern, denial.appliesToOldVersions) == (
      keys.prefix, keys.pattern, action.isOfVersions
    )
      && denial.permissions.contains(permission)
  }

  private func implies(_ other: Permission?) -> Bool {
    action.permission == other || action.permission?.implied.contains { $0 == other } == true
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
    policy.add("Version", S3BucketPolicy.version)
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
