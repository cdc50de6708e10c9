import KVCore
import KVHTTP

/// A statement of a bucket policy. Only statements that apply to all clients and can be expressed as rules are
/// accepted.
struct PolicyStatement {
  /// An action of S3 that a policy may name.
  struct Action: Hashable {
    /// The permission that the action requires; nil if allowing the action grants nothing.
    let permission: Permission?
    var isAboutBucket = false
    /// Whether the action covers only part of `permission`. The policy must then grant the whole permission through
    /// another action.
    var isPart = false
    /// Whether the action concerns old versions. Such an action also has `isPart` set.
    var isOfVersions = false
  }

  /// One action applied to one set of keys.
  struct Clause {
    let name: String
    let action: Action
    let keys: PolicyKeys
  }

  static let resourceARNPrefix = "arn:aws:s3:::"
  /// The condition key with which a policy forbids a PUT to overwrite.
  static let createOnlyConditionKey = "s3:if-none-match"

  private static let actions: [String: Action] = [
    "s3:getobject": Action(permission: .read), "s3:putobject": Action(permission: .write),
    "s3:deleteobject": Action(permission: .delete), "s3:listbucket": Action(permission: .list, isAboutBucket: true),
    "s3:getobjectversion": Action(permission: .read, isPart: true, isOfVersions: true),
    "s3:getobjectattributes": Action(permission: .read, isPart: true),
    "s3:getobjecttagging": Action(permission: .read, isPart: true),
    "s3:putobjecttagging": Action(permission: .write, isPart: true),
    "s3:abortmultipartupload": Action(permission: .create, isPart: true),
    "s3:listmultipartuploadparts": Action(permission: .create, isPart: true),
    "s3:deleteobjectversion": Action(permission: .delete, isPart: true),
    "s3:listbucketversions": Action(permission: .list, isAboutBucket: true, isPart: true, isOfVersions: true),
    "s3:getbucketlocation": Action(permission: nil, isAboutBucket: true),
    // mc includes this action for uploads, which work without it. Granting it would reveal the keys and IDs of other
    // clients' uploads.
    "s3:listbucketmultipartuploads": Action(permission: nil, isAboutBucket: true),
  ]

  private let bucket: S3BucketRules
  /// Whether the policy's language version supports `${…}`.
  private let hasVariables: Bool
  /// The prefixes to which a condition confines listings.
  private var listablePrefixes: [PolicyKeys]?
  private var onlyCreates = false
  let isDenial: Bool
  private(set) var clauses: [Clause] = []

  init(_ value: PolicyValue, for bucket: S3BucketRules, hasVariables: Bool) throws(S3Error) {
    (self.bucket, self.hasVariables) = (bucket, hasVariables)
    guard let members = value.nonEmptyMembers else { throw .malformedPolicy("a statement is not an object") }
    try Self.checkIsForEveryone(members)
    isDenial = members["Effect"]?.text == "Deny"
    guard let names = members["Action"]?.texts, let resources = members["Resource"]?.texts else {
      throw .malformedPolicy("a statement needs an Action and a Resource")
    }
    if let condition = members["Condition"] {
      guard !isDenial else { throw .unsupportedPolicy("it has a Deny with a Condition") }
      try read(condition)
    }
    let named = try resources.map { resource throws(S3Error) in try keys(ofResource: resource) }.joined()
    let ofBucket = Self.distinct(named.contains(nil) ? listablePrefixes ?? [PolicyKeys(prefix: bucket.prefix)] : [])
    let ofObjects = Self.distinct(named.compactMap(\.self))
    // Repeated actions add no clauses, so the number of clauses is proportional to the length of the statement.
    var seen: Set<Action> = []
    for name in names {
      let actions = try actions(named: name).filter { !($0.isAboutBucket ? ofBucket : ofObjects).isEmpty }
      guard !actions.isEmpty else { throw .malformedPolicy("\(name.quoted) applies to no Resource of its statement") }
      for action in actions where seen.insert(action).inserted {
        clauses += (action.isAboutBucket ? ofBucket : ofObjects).map { Clause(name: name, action: action, keys: $0) }
      }
    }
  }

  private static func distinct<Element: Hashable>(_ elements: [Element]) -> [Element] {
    var seen: Set<Element> = []
    return elements.filter { seen.insert($0).inserted }
  }

  private static func checkIsForEveryone(_ members: [String: PolicyValue]) throws(S3Error) {
    for name in members.keys.sorted()
    where !["Sid", "Effect", "Principal", "Action", "Resource", "Condition"].contains(name) {
      if ["NotPrincipal", "NotAction", "NotResource"].contains(name) { throw .unsupportedPolicy("it has \(name)") }
      throw .malformedPolicy("a statement cannot have \(name.quoted)")
    }
    guard ["Allow", "Deny"].contains(members["Effect"]?.text) else {
      throw .malformedPolicy("the Effect of a statement is neither Allow nor Deny")
    }
    guard let principal = members["Principal"] else { throw .malformedPolicy("a statement lacks its Principal") }
    let users = principal.nonEmptyMembers?.count == 1 ? principal.members?["AWS"] : principal
    guard users?.texts == ["*"] else {
      throw .unsupportedPolicy(
        "it has another Principal than \"*\"; grant permissions with kvctl access-key new NAME --bucket BUCKET"
      )
    }
  }

  /// Returns the actions that `name` matches. Only a Deny may use a wildcard: an Allow would also grant actions that
  /// are never public.
  private func actions(named name: String) throws(S3Error) -> [Action] {
    if isDenial, name.hasSuffix("*") {
      let named = Self.actions.filter { $0.key.hasPrefix(name.dropLast().lowercased()) }
      if !named.isEmpty { return named.sorted { $0.key < $1.key }.map(\.value) }
    }
    guard let action = Self.actions[name.lowercased()] else {
      throw .unsupportedPolicy(
        "it has the Action \(name.quoted); use s3:GetObject, s3:PutObject, s3:DeleteObject and s3:ListBucket")
    }
    guard listablePrefixes == nil || action.isAboutBucket, !onlyCreates || name.lowercased() == "s3:putobject" else {
      throw .unsupportedPolicy("its Condition does not apply to \(name.quoted)")
    }
    return [onlyCreates ? Action(permission: .create) : action]
  }

  /// Returns the key sets that a resource matches. A nil element stands for the bucket itself.
  private func keys(ofResource resource: String) throws(S3Error) -> [PolicyKeys?] {
    let (name, own) = (Array(resource.utf8), "\(Self.resourceARNPrefix)\(bucket.bucket)")
    if name.elementsEqual(own.utf8) { return [nil] }
    if name.elementsEqual("\(own)*".utf8) { return [nil, PolicyKeys(prefix: bucket.prefix)] }
    guard name.starts(with: "\(own)/".utf8) else {
      throw .malformedPolicy("the Resource \(resource.quoted) is not in \(own)")
    }
    return [try PolicyKeys(name.dropFirst(own.utf8.count + 1), in: bucket, hasVariables: hasVariables)]
  }

  private mutating func read(_ condition: PolicyValue) throws(S3Error) {
    guard let operators = condition.members else { throw .malformedPolicy("a Condition is not an object") }
    guard let (name, test) = operators.first else { return }
    let impossible = S3Error.unsupportedPolicy(
      "it has another Condition than one StringLike or StringEquals of s3:prefix")
    guard operators.count == 1, test.members?.count == 1, let (key, value) = test.members?.first,
      let texts = value.texts
    else { throw impossible }
    switch (name, key.lowercased()) {
    case ("Null", Self.createOnlyConditionKey) where texts == ["false"]: onlyCreates = true
    case ("StringLike", "s3:prefix"), ("StringEquals", "s3:prefix"):
      // Listing a prefix reveals everything that listing a longer one does, so the prefix need not end in a wildcard.
      listablePrefixes = try texts.map { text throws(S3Error) in
        let keys = try PolicyKeys(
          Array(text.utf8)[...], in: bucket, hasVariables: hasVariables, hasWildcards: name == "StringLike")
        guard keys.pattern ?? .emptySuffix == .emptySuffix else {
          throw .unsupportedPolicy("the s3:prefix \(text.quoted) has another wildcard than * at its end")
        }
        return PolicyKeys(prefix: keys.prefix)
      }
    default: throw impossible
    }
  }
}

extension S3Error {
  static func malformedPolicy(_ reason: String) -> S3Error {
    S3Error(.malformedPolicy, "the policy is not valid: \(reason)")
  }

  /// Returns the error for a valid policy that rules cannot express.
  static func unsupportedPolicy(_ reason: String) -> S3Error {
    S3Error(.notImplemented, "a policy can only open keys to all clients, and this one was not set: \(reason)")
  }
}
