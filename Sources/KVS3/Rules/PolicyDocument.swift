import KVCore

/// The outer object of a bucket policy or a session policy.
struct PolicyDocument {
  /// The current version of the policy language.
  static let version = "2012-10-17"

  let statements: [PolicyValue]
  /// Whether the policy's language version supports `${…}`.
  let hasVariables: Bool

  init(_ text: [UInt8]) throws(S3Error) {
    let document: PolicyValue
    do throws(JSONError) { document = try PolicyValue(parsing: text) } catch { throw .malformedPolicy("\(error)") }
    guard let members = document.nonEmptyMembers, let statements = document.members?["Statement"] else {
      throw .malformedPolicy("it has no Statement")
    }
    if let other = members.keys.sorted().first(where: { !["Version", "Id", "ID", "Statement"].contains($0) }) {
      throw .malformedPolicy("it cannot have \(other.quoted)")
    }
    let stated = members["Version"].map { $0.text ?? "" }
    guard [nil, Self.version, "2008-10-17"].contains(stated) else {
      throw .malformedPolicy("its Version is not \(Self.version)")
    }
    (self.statements, hasVariables) = (statements.values, stated == Self.version)
  }
}

/// The reason why a part of a valid policy is not supported.
struct UnsupportedPolicy: Error {
  let reason: String

  init(_ reason: String) { self.reason = reason }
}
