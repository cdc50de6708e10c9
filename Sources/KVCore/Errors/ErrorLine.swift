/// An error message, separated into its subject and its reason.
///
/// Every dialect sends an error as one line, `SUBJECT: reason`, in which the subject names the request, such as
/// `GET mykey`. A key may itself contain `: `, so only a reader that knows which request it sent can separate the two.
/// This type is the only code that does so, and it does not depend on the wording of the reason.
package struct ErrorLine: Equatable, Sendable, CustomStringConvertible {
  /// The request that failed, or nil if the line does not begin with the expected subject.
  package let subject: String?
  /// Why the request failed. Without a subject, this is the whole line.
  package let reason: String

  private static let separator = ": "

  /// Creates a line from its parts.
  package init(subject: String?, reason: String) { (self.subject, self.reason) = (subject, reason) }

  /// Separates a line that was received in response to the request that `subject` names.
  package init(parsing line: String, about subject: String) {
    let opening = subject + Self.separator
    let hasSubject = line.hasPrefix(opening)
    self.init(subject: hasSubject ? subject : nil, reason: hasSubject ? String(line.dropFirst(opening.count)) : line)
  }

  /// The line as it is sent or printed.
  package var description: String { subject.map { $0 + Self.separator + reason } ?? reason }
}
