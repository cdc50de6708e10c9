import KVCore
import KVHTTP

/// One statement of a bucket's policy, if it allows or denies all clients something that rules can say.
struct PolicyStatement {
  /// An action of S3 that a policy may name.
  struct Action {
    /// What it takes; nil if it opens nothing.
    let permission: Permission?
    var isAboutBucket = false
    /// Whether it is only a part of that permission. Then the policy must give the whole with another action.
    var isPart = false
    /// Whether it is about old versions. Then it is a part too.
    var isOfVersions = false
  }

  /// An action for some keys.
  struct Clause {
    let name: String
    let action: Action
    let keys: PolicyKeys
  }

  static let resourceMark = "arn:aws:s3:::"
  /// Says that a PUT must not overwrite.
  static let creationKey = "s3:if-none-match"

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
    // mc names it for uploads, which work without it. It would show the keys and IDs of other clients' uploads.
    "s3:listbucketmultipartuploads": Action(permission: nil, isAboutBucket: true),
  ]

  private let bucket: S3BucketRules
  /// Whether the policy's version knows `${…}`.
  private let hasVariables: Bool
  /// The prefixes to which a condition confines listings.
  private var listed: [PolicyKeys]?
  private var onlyCreates = false
  let isDenial: Bool
  private(set) var clauses: [Clause] = []

  init(_ value: PolicyValue, for bucket: S3BucketRules, hasVariables: Bool) throws(S3Error) {
    (self.bucket, self.hasVariables) = (bucket, hasVariables)
    guard let members = value.statedMembers else { throw .malformedPolicy("a statement is not an object") }
    try Self.checkIsForEveryone(members)
    isDenial = members["Effect"]?.text == "Deny"
    guard let names = members["Action"]?.texts, let resources = members["Resource"]?.texts else {
      throw .malformedPolicy("a statement needs an Action and a Resource")
    }
    if let condition = members["Condition"] {
      guard !isDenial else { throw .impossiblePolicy("it has a Deny with a Condition") }
      try read(condition)
    }
    let named = try resources.map { resource throws(S3Error) in try keys(ofResource: resource) }.joined()
    let ofBucket = named.contains(nil) ? listed ?? [PolicyKeys(prefix: bucket.prefix)] : []
    for name in names {
      let count = clauses.count
      for action in try actions(named: name) {
        clauses += (action.isAboutBucket ? ofBucket : named.compactMap(\.self)).map {
          Clause(name: name, action: action, keys: $0)
        }
      }
      guard clauses.count > count else {
        throw .malformedPolicy("\(name.quoted) applies to no Resource of its statement")
      }
    }
  }

  private static func checkIsForEveryone(_ members: [String: PolicyValue]) throws(S3Error) {
    for name in members.keys.sorted()
    where !["Sid", "Effect", "Principal", "Action", "Resource", "Condition"].contains(name) {
      if ["NotPrincipal", "NotAction", "NotResource"].contains(name) { throw .impossiblePolicy("it has \(name)") }
      throw .malformedPolicy("a statement cannot have \(name.quoted)")
    }
    guard ["Allow", "Deny"].contains(members["Effect"]?.text) else {
      throw .malformedPolicy("the Effect of a statement is neither Allow nor Deny")
    }
    guard let principal = members["Principal"] else { throw .malformedPolicy("a statement lacks its Principal") }
    let users = principal.statedMembers?.count == 1 ? principal.members?["AWS"] : principal
    guard users?.texts == ["*"] else {
      throw .impossiblePolicy(
        "it has another Principal than \"*\"; grant permissions with kvctl access-key new NAME --bucket BUCKET"
      )
    }
  }

  /// Only a Deny may name several by a wildcard: an Allow would also give what is never public.
  private func actions(named name: String) throws(S3Error) -> [Action] {
    if isDenial, name.hasSuffix("*") {
      let named = Self.actions.filter { $0.key.hasPrefix(name.dropLast().lowercased()) }
      if !named.isEmpty { return named.sorted { $0.key < $1.key }.map(\.value) }
    }
    guard let action = Self.actions[name.lowercased()] else {
      throw .impossiblePolicy(
        "it has the Action \(name.quoted); use s3:GetObject, s3:PutObject, s3:DeleteObject and s3:ListBucket")
    }
    guard listed == nil || action.isAboutBucket, !onlyCreates || name.lowercased() == "s3:putobject" else {
      throw .impossiblePolicy("its Condition does not apply to \(name.quoted)")
    }
    return [onlyCreates ? Action(permission: .create) : action]
  }

  /// Nil stands for the bucket itself.
  private func keys(ofResource resource: String) throws(S3Error) -> [PolicyKeys?] {
    let (name, own) = (Array(resource.utf8), "\(Self.resourceMark)\(bucket.bucket)")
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
    let impossible = S3Error.impossiblePolicy(
      "it has another Condition than one StringLike or StringEquals of s3:prefix")
    guard operators.count == 1, test.members?.count == 1, let (key, value) = test.members?.first,
      let texts = value.texts
    else { throw impossible }
    switch (name, key.lowercased()) {
    case ("Null", Self.creationKey) where texts == ["false"]: onlyCreates = true
    case ("StringLike", "s3:prefix"), ("StringEquals", "s3:prefix"):
      // The listing of a prefix shows all that the listings of longer ones show, so it need not end in a wildcard.
      listed = try texts.map { text throws(S3Error) in
        let keys = try PolicyKeys(
          Array(text.utf8)[...], in: bucket, hasVariables: hasVariables, hasWildcards: name == "StringLike")
        guard keys.pattern ?? .nothingMore == .nothingMore else {
          throw .impossiblePolicy("the s3:prefix \(text.quoted) has another wildcard than * at its end")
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

  /// A valid policy that rules cannot express.
  static func impossiblePolicy(_ reason: String) -> S3Error {
    S3Error(.notImplemented, "a policy can only open keys to all clients, and this one was not set: \(reason)")
  }
}
