import KVHTTP

/// An access key: a named client that is identified by a secret, and its permissions.
package struct Token: Sendable, Equatable {
  /// The prefix of every access key's text, by which people and secret scanners recognise it.
  package static let textPrefix = "kvnode_"
  /// The number of random bytes after the prefix, each written as two hexadecimal digits. 128 bits cannot be
  /// guessed, and the text stays within the 40 characters of an AWS secret, which some S3 libraries require.
  package static let randomByteCount = 16

  /// The name that identifies the client in log lines. The syntax is that of `AccessKeyName`.
  package let name: String
  /// The SHA-256 of the access key's text. A random secret needs no slow hash, because no dictionary attack applies.
  package let digest: [UInt8]
  package let grants: Grants
  /// The last day on which the access key is valid, in UTC, or nil if it never expires.
  package let until: Day?
  /// The secret that signs S3 requests, for which `name` is the access key ID. Nil if the access key cannot be used for
  /// S3. The secret is not hashed, because a node needs the secret itself to verify a signature.
  package let signingSecret: String?

  package init(
    name: String, digest: [UInt8], grants: Grants, until: Day? = nil, signingSecret: String? = nil
  ) {
    precondition(digest.count == Self.digestByteCount, "a SHA-256 has \(Self.digestByteCount) bytes")
    (self.name, self.digest, self.grants, self.until) = (name, digest, grants, until)
    self.signingSecret = signingSecret
  }

  /// Returns the text of a new access key made from random bytes.
  package static func text(_ randomBytes: [UInt8]) -> String { textPrefix + Hexadecimal.digits(randomBytes) }

  /// Returns `text` with all access keys masked, for displaying input into which a user may have pasted one by mistake.
  package static func masked(_ text: String) -> String {
    guard text.contains(textPrefix) else { return text }
    var masked = ""
    var rest = text[...]
    while let range = rest.firstRange(of: textPrefix) {
      masked += rest[..<range.lowerBound] + textPrefix + "…"
      rest = rest[range.upperBound...].drop(while: \.isHexDigit)
    }
    return masked + rest
  }

  /// The line that represents this access key in the tokens file, without its LF.
  package var line: String {
    var words = ["\(Self.digestPrefix)\(Hexadecimal.digits(digest))"]
    if let signingSecret { words.append("\(Self.secretPrefix)\(signingSecret)") }
    words.append("\(grants)")
    if let until { words.append("\(Self.untilPrefix)\(until)") }
    return "\(name)=\(words.joined(separator: " "))"
  }

  private static let digestByteCount = 32
  private static let digestPrefix = "sha256:"
  private static let untilPrefix = "until="
  private static let secretPrefix = "s3:"
  /// The allowed lengths of an S3 secret. The minimum is that of MinIO, so that its keys can be imported.
  package static let secretLengthRange = 8...128

  /// Parses the part of a line that follows the name and the equals sign.
  fileprivate init(name: String, parsing text: String) throws(SettingError) {
    let words = text.split { $0 == " " || $0 == "\t" }
    guard let first = words.first, first.hasPrefix(Self.digestPrefix),
      let digest = Hexadecimal.bytes(Array(first.utf8.dropFirst(Self.digestPrefix.utf8.count))[...]),
      digest.count == Self.digestByteCount
    else {
      throw SettingError(expected: "sha256: and the 64 hexadecimal digits of the access key's hash, then permissions")
    }
    var rest = words.dropFirst()
    var secret: String?
    if let word = rest.first, word.hasPrefix(Self.secretPrefix) {
      let text = String(word.dropFirst(Self.secretPrefix.count))
      guard Self.secretLengthRange.contains(text.utf8.count), text.utf8.allSatisfy(HTTPByte.isVisible) else {
        throw SettingError(
          expected:
            "s3: and a secret of \(Self.secretLengthRange.lowerBound) to \(Self.secretLengthRange.upperBound) letters, digits and signs"
        )
      }
      secret = text
      rest = rest.dropFirst()
    }
    var until: Day?
    if let last = rest.last, last.hasPrefix(Self.untilPrefix) {
      until = try Day(parsing: String(last.dropFirst(Self.untilPrefix.count)))
      rest = rest.dropLast()
    }
    self.init(
      name: name, digest: digest, grants: try Grants(parsing: rest.joined(separator: " ")), until: until,
      signingSecret: secret)
  }
}

/// A day in UTC, written `2027-06-30`.
package struct Day: Sendable, Equatable, CustomStringConvertible {
  private let startSeconds: Int

  /// Reads the form of RFC 3339.
  package init(parsing text: String) throws(SettingError) {
    guard let start = HTTPDate(timestamp: Array("\(text)T00:00:00Z".utf8)) else {
      throw SettingError(expected: "a day such as 2027-06-30")
    }
    startSeconds = start.secondsSince1970
  }

  /// The first second of the next day.
  package var end: HTTPDate { HTTPDate(secondsSince1970: startSeconds + 86_400) }

  /// Returns whether the day has ended at `now`.
  package func isOver(at now: HTTPDate) -> Bool { now >= end }

  /// The day in the syntax that `init(parsing:)` accepts.
  package var description: String { String(HTTPDate(secondsSince1970: startSeconds).timestamp.prefix(10)) }
}

/// A list of access keys, as in the tokens file, which has one line `name=sha256:… permissions` for each.
/// docs/by-hand.md specifies the file.
package struct TokenList: Sendable, Equatable {
  /// The maximum number of access keys. Each presented access key is compared with all of them.
  package static let countMax = 1024

  package let tokens: [Token]

  /// The access keys must have distinct names.
  package init(_ tokens: [Token]) { self.tokens = tokens }

  /// Parses the tokens file. `name` is the file name for error messages.
  package init(parsing contents: [UInt8], named name: String) throws(ConfigurationError) {
    var tokens: [Token] = []
    var lines: [String: Int] = [:]
    var digests: Set<[UInt8]> = []
    var problems = ConfigurationProblemList()
    for item in SettingsFile(name: name, contents: contents).items {
      // No error message quotes the line, because it may contain a misplaced access key.
      switch item {
      case .malformed(let problem) where problem.line == nil: problems.append(problem)
      case .malformed(let problem): problems.append(Self.problem(name, problem.line, "expected \(Self.lineSyntax)"))
      case .section(_, let line):
        problems.append(Self.problem(name, line, "a section: expected \(Self.lineSyntax), for there are none here"))
      case .assignment(let assignment):
        do throws(SettingError) {
          if let earlier = lines[assignment.key] {
            throw SettingError(expected: "each name once; line \(earlier) has it already")
          }
          lines[assignment.key] = assignment.line
          let token = try Token(name: try AccessKeyName.parse(assignment.key), parsing: assignment.value)
          guard digests.insert(token.digest).inserted else { throw SettingError(expected: "each hash once") }
          tokens.append(token)
        } catch {
          problems.append(Self.problem(name, assignment.line, "\(error)"))
        }
      }
    }
    if tokens.count > Self.countMax {
      problems.append(
        ConfigurationProblem(
          file: name, line: nil, message: "\(tokens.count) access keys: expected at most \(Self.countMax)"))
    }
    guard problems.problems.isEmpty else { throw ConfigurationError(problems: problems.problems) }
    self.init(tokens)
  }

  private static let lineSyntax = "name=sha256:… permissions"

  private static func problem(_ file: String, _ line: Int?, _ message: String) -> ConfigurationProblem {
    ConfigurationProblem(file: file, line: line, message: message)
  }

  package var count: Int { tokens.count }

  /// Whether the list contains S3 secrets in addition to hashes.
  package var hasSecrets: Bool { tokens.contains { $0.signingSecret != nil } }

  /// Returns the access key with the given name. Names are compared as bytes, because `String` equality also matches
  /// different but canonically equivalent Unicode sequences.
  package func token(named name: String) -> Token? { tokens.first { $0.name.utf8.elementsEqual(name.utf8) } }

  /// Returns the access key with the given hash. All hashes are compared in full, so that the running time reveals
  /// nothing.
  package func token(digest: [UInt8]) -> Token? {
    var found: Token?
    for token in tokens {
      if areEqualInConstantTime(token.digest, digest) { found = token }
    }
    return found
  }
}
