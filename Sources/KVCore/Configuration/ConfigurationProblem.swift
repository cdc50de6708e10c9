/// One error or warning in the configuration, with its location.
package struct ConfigurationProblem: Sendable, Equatable, CustomStringConvertible {
  /// The file's name as the caller gave it; `nil` where no file is to blame.
  package let file: String?
  /// The line, counted from 1; `nil` where no line is to blame.
  package let line: Int?
  /// A one-line description of the problem.
  package let message: String

  package init(file: String?, line: Int?, message: String) {
    self.file = file
    self.line = line
    self.message = message
  }

  /// Creates a problem whose message begins by quoting the assignment.
  init(_ assignment: SettingsFile.Assignment, _ message: String) {
    // The operator may have written the secret or an access key itself instead of a file name.
    let value = ["secret", "tokens"].contains(assignment.key.lowercased()) ? "…" : assignment.value
    let text = Self.shortened("\(assignment.key)=\(value)")
    self.init(file: assignment.file, line: assignment.line, message: "\(text): \(message)")
  }

  /// One line for the log: `/etc/kvnode.conf:12: MinFree=abc: expected a percentage such as 2% or a size such as 10G`.
  package var description: String {
    guard let file else { return message }
    guard let line else { return "\(file): \(message)" }
    return "\(file):\(line): \(message)"
  }

  /// Truncates a quoted text, so that a long line does not obscure the message.
  static func shortened(_ text: String) -> String {
    let charactersMax = 100
    return text.unicodeScalars.count <= charactersMax ? text : String(text.unicodeScalars.prefix(charactersMax)) + "…"
  }
}

/// The error for an invalid configuration. It contains every problem that was found, not just the first.
package struct ConfigurationError: Error, Equatable, CustomStringConvertible {
  /// The errors in the order of the files and lines, those about several lines last; never empty.
  package let problems: [ConfigurationProblem]
  /// The warnings found along with the errors. An ignored key often explains an error.
  package let warnings: [ConfigurationProblem]

  /// `problems` must not be empty.
  package init(problems: [ConfigurationProblem], warnings: [ConfigurationProblem] = []) {
    precondition(!problems.isEmpty, "an error without a problem")
    self.problems = problems
    self.warnings = warnings
  }

  /// The errors, a line each.
  package var description: String { problems.map(\.description).joined(separator: "\n") }
}

/// Problems in the order in which they were found. The list is bounded, so that a file of garbage cannot flood the log.
struct ConfigurationProblemList {
  /// The most problems that are listed.
  static let countMax = 100

  private(set) var problems: [ConfigurationProblem] = []

  /// Appends a problem. At the limit, appends a single note that further problems are omitted.
  mutating func append(_ problem: ConfigurationProblem) {
    if problems.count < Self.countMax {
      problems.append(problem)
    } else if problems.count == Self.countMax {
      let message = "there are more than \(Self.countMax) problems; the others are not listed"
      problems.append(ConfigurationProblem(file: nil, line: nil, message: message))
    }
  }
}

/// Why the text of one setting is refused.
///
/// The parsers of this folder throw it without knowing which file, line and key the text came from;
/// the caller that knows adds them, see `ConfigurationProblem`.
package struct SettingError: Error, Equatable, CustomStringConvertible {
  /// The expected value, as the end of a sentence: "a size such as 128M".
  package let expected: String

  package init(expected: String) {
    self.expected = expected
  }

  /// The end of an error message: "expected a size such as 128M".
  package var description: String { "expected \(expected)" }
}
