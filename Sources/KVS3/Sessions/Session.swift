import KVCore
import KVHTTP

/// A temporary access key, which acts on behalf of a permanent one, its parent.
package struct Session: Sendable {
  /// The allowed lifetimes, as in AWS: 15 minutes to 12 hours.
  package static let lifetimeSeconds = 900...43_200
  package static let accessKeyIDPrefix = "ASIA"
  static let nameBytesMax = 64

  package let accessKeyID: String
  /// The name of the parent.
  package let parent: String
  /// The revision of the settings that created the parent; 0 if that is unknown. It distinguishes the parent from a
  /// later key that was given the same name and secret.
  package let parentRevision: UInt64
  /// The name that the client chose, for logs and versions.
  package let name: String
  package let expiration: HTTPDate
  /// Nil if only the parent's permissions limit the session.
  package internal(set) var policy: SessionPolicy?

  package init(
    accessKeyID: String, parent: String, parentRevision: UInt64, name: String, expiration: HTTPDate,
    policy: SessionPolicy?
  ) {
    (self.accessKeyID, self.parent, self.parentRevision) = (accessKeyID, parent, parentRevision)
    (self.name, self.expiration, self.policy) = (name, expiration, policy)
  }

  /// Returns a new ID in AWS's form: `ASIA` and 16 capital letters or digits.
  package static func accessKeyID(_ randomBytes: [UInt8]) -> String {
    accessKeyIDPrefix + Hexadecimal.digits(Array(randomBytes.prefix(8))).uppercased()
  }

  /// Returns whether AWS allows the text as a session's name. Such a name is safe in logs, terminals and headers.
  package static func isName(_ text: String) -> Bool {
    (1...nameBytesMax).contains(text.utf8.count)
      && text.utf8.allSatisfy { $0.isASCIILetter || $0.isASCIIDigit || "_+=,.@-".utf8.contains($0) }
  }

  /// Returns the refusal for the first request that the session policy does not allow, if there is one.
  package func refusal(of requests: [PolicyRequest]) -> S3Error? {
    guard let policy, let denied = requests.first(where: { !policy.allows($0) }) else { return nil }
    let note = policy.ignoredStatements.first.map { "; \($0)" } ?? ""
    return S3Error(.accessDenied, "the session policy of \(parent)/\(name) does not allow \(denied)\(note)")
  }
}
