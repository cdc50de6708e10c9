import KVCore
import KVHTTP

/// One statement of a bucket's policy, if it allows all clients something that rules by prefix can say.
struct PolicyStatement {
  /// An action of S3 that a policy may name.
  struct Action {
    /// What it takes; nil if it opens nothing.
    let permission: Permission?
    var isAboutBucket = false
    /// Whether it is only a part of that permission. Then the policy must give the whole with another action.
    var isPart = false
  }

  /// An action for the keys with a prefix.
  struct Opening {
    let name: String
    let action: Action
    let prefix: [UInt8]
  }

  static let resourceMark = "arn:aws:s3:::"
  /// Says that a PUT must not overwrite.
  static let creationKey = "s3:if-none-match"

  private static let actions: [String: Action] = [
    "s3:getobject": Action(permission: .read), "s3:putobject": Action(permission: .write),
    "s3:deleteobject": Action(permission: .delete), "s3:listbucket": Action(permission: .list, isAboutBucket: true),
    "s3:getobjectversion": Action(permission: .read, isPart: true),
    "s3:getobjectattributes": Action(permission: .read, isPart: true),
    "s3:getobjecttagging": Action(permission: .read, isPart: true),
    "s3:putobjecttagging": Action(permission: .write, isPart: true),
    "s3:abortmultipartupload": Action(permission: .create, isPart: true),
    "s3:listmultipartuploadparts": Action(permission: .create, isPart: true),
    "s3:deleteobjectversion": Action(permission: .delete, isPart: true),
    "s3:listbucketversions": Action(permission: .list, isAboutBucket: true, isPart: true),
    "s3:getbucketlocation": Action(permission: nil, isAboutBucket: true),
    // mc names it for uploads, which work without it. It would show the keys and IDs of other clients' uploads.
    "s3:listbucketmultipartuploads": Action(permission: nil, isAboutBucket: true),
  ]

  private let bucket: S3BucketRules
  /// Whether the policy's version knows `${…}`.
  private let hasVariables: Bool
  /// The prefixes to which a condition confines listings.
  private var listed: [[UInt8]]?
  private var onlyCreates = false
  private(set) var openings: [Opening] = []

  init(_ value: PolicyValue, for bucket: S3BucketRules, hasVariables: Bool) throws(S3Error) {
    (self.bucket, self.hasVariables) = (bucket, hasVariables)
    guard let members = value.members else { throw .malformedPolicy("a statement is no object") }
    try Self.checkAllowsEveryone(members)
    guard let names = members["Action"]?.texts, let resources = members["Resource"]?.texts else {
      throw .malformedPolicy("a statement needs an Action and a Resource")
    }
    if let condition = members["Condition"] { try read(condition) }
    let prefixes = try resources.map { resource throws(S3Error) in try prefix(ofResource: resource) }
    for name in names {
      let action = try action(named: name)
      let ofBucket = prefixes.contains(nil) ? listed ?? [bucket.prefix] : []
      let opened = action.isAboutBucket ? ofBucket : prefixes.compactMap { $0 }
      guard !opened.isEmpty else { throw .malformedPolicy("\(name.quoted) applies to no Resource of its statement") }
      openings += opened.map { Opening(name: name, action: action, prefix: $0) }
    }
  }

  private static func checkAllowsEveryone(_ members: [String: PolicyValue]) throws(S3Error) {
    for name in members.keys.sorted()
    where !["Sid", "Effect", "Principal", "Action", "Resource", "Condition"].contains(name) {
      if ["NotPrincipal", "NotAction", "NotResource"].contains(name) { throw .impossiblePolicy("it has \(name)") }
      throw .malformedPolicy("a statement cannot have \(name.quoted)")
    }
    switch members["Effect"]?.text {
    case "Allow": break
    case "Deny": throw .impossiblePolicy("it has the Effect Deny")
    default: throw .malformedPolicy("the Effect of a statement is neither Allow nor Deny")
    }
    guard let principal = members["Principal"] else { throw .malformedPolicy("a statement lacks its Principal") }
    let users = principal.members?.count == 1 ? principal.members?["AWS"] : principal
    guard users?.texts == ["*"] else {
      throw .impossiblePolicy(
        "it has another Principal than \"*\"; give an access key its permissions with kvctl token")
    }
  }

  private func action(named name: String) throws(S3Error) -> Action {
    guard let action = Self.actions[name.lowercased()] else {
      throw .impossiblePolicy(
        "it has the Action \(name.quoted); use s3:GetObject, s3:PutObject, s3:DeleteObject and s3:ListBucket")
    }
    guard listed == nil || action.isAboutBucket, !onlyCreates || name.lowercased() == "s3:putobject" else {
      throw .impossiblePolicy("its Condition does not apply to \(name.quoted)")
    }
    return onlyCreates ? Action(permission: .create) : action
  }

  /// Nil for the bucket itself.
  private func prefix(ofResource resource: String) throws(S3Error) -> [UInt8]? {
    let name = Array(resource.utf8)
    if name.elementsEqual("\(Self.resourceMark)\(bucket.bucket)".utf8) { return nil }
    let opening = Self.resourceMark.utf8 + bucket.prefix
    guard name.starts(with: opening) else {
      throw .malformedPolicy("the Resource \(resource.quoted) is not in \(Self.resourceMark)\(bucket.bucket)")
    }
    let (text, isPrefix) = try literal(name.dropFirst(opening.count))
    guard isPrefix else {
      throw .impossiblePolicy(
        "the Resource \(resource.quoted) is a single key; end it with * to open all that begin so")
    }
    return try bucket.prefix(text)
  }

  private mutating func read(_ condition: PolicyValue) throws(S3Error) {
    guard let operators = condition.members else { throw .malformedPolicy("a Condition is no object") }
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
        try bucket.prefix(try literal(Array(text.utf8)[...], hasWildcards: name == "StringLike").text)
      }
    default: throw impossible
    }
  }

  /// The text that a pattern stands for, and whether a wildcard follows it.
  private func literal(_ pattern: ArraySlice<UInt8>, hasWildcards: Bool = true) throws(S3Error) -> (
    text: String, isPrefix: Bool
  ) {
    var (rest, bytes) = (pattern, [UInt8]())
    var quoted: String { String(decoding: pattern, as: UTF8.self).quoted }
    while let byte = rest.first {
      if hasVariables, rest.starts(with: "${".utf8) {
        guard let escaped = "*?$".utf8.first(where: { rest.dropFirst(2).starts(with: [$0, UInt8(ascii: "}")]) }) else {
          throw .impossiblePolicy("\(quoted) has a variable")
        }
        bytes.append(escaped)
        rest = rest.dropFirst(4)
      } else if hasWildcards, "*?".utf8.contains(byte) {
        guard rest.elementsEqual("*".utf8) else {
          throw .impossiblePolicy("\(quoted) has another wildcard than one * at its end")
        }
        break
      } else {
        bytes.append(rest.removeFirst())
      }
    }
    return (String(decoding: bytes, as: UTF8.self), !rest.isEmpty)
  }
}

extension S3Error {
  static func malformedPolicy(_ reason: String) -> S3Error {
    S3Error(.malformedPolicy, "the policy is not valid: \(reason)")
  }

  /// A valid policy that rules cannot express.
  static func impossiblePolicy(_ reason: String) -> S3Error {
    S3Error(.notImplemented, "a policy can only open prefixes to all clients, and this one was not set: \(reason)")
  }
}
