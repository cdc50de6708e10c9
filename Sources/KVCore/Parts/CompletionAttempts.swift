import KVHTTP

/// The attempts to store an upload's value that may have stored it, or may do so yet. The upload's record keeps them.
package struct CompletionAttempts: Equatable, Sendable {
  private static let fieldName = "Kvnode-Attempts"
  private static let countMax = 16
  /// The name of attempts that no request will withdraw.
  private static let unknownName = "0"

  private var names: [String] = []
  /// The condition under which a further attempt may write while there are any.
  package private(set) var fence = Preconditions()

  /// None.
  package init() {}

  /// One that an earlier release has made.
  package init(unknownUnder fence: Preconditions) { (names, self.fence) = ([Self.unknownName], fence) }

  /// Reads `lines`. An earlier release wrote the fence alone, and before it began to write. What cannot be read admits no attempt.
  init(lines: [UInt8], hasBegun: Bool) {
    self.init()
    guard hasBegun, !lines.isEmpty else { return }
    let fields = try? HTTPFields.parse(section: lines)
    let stated = fields.flatMap { try? Preconditions($0, now: HTTPDate(secondsSince1970: 0)) }
    self = CompletionAttempts(unknownUnder: stated.flatMap { $0.isEmpty ? nil : $0 } ?? .never)
    let listed = fields?[Self.fieldName]?.split(separator: " ").map(String.init) ?? []
    if !listed.isEmpty { names = listed }
  }

  /// Lines of HTTP. Earlier releases take them for conditions, and ignore the names.
  var lines: [UInt8] {
    isEmpty ? [] : fence.lines + ([Self.fieldName: names.joined(separator: " ")] as HTTPFields).lines
  }

  package var isEmpty: Bool { names.isEmpty }

  package func contains(_ name: UInt64) -> Bool { names.contains("\(name)") }

  /// These and one more, which is not 0.
  package func adding(_ name: UInt64, fence: Preconditions) -> CompletionAttempts {
    var next = self
    next.names = (names.count < Self.countMax ? names : [Self.unknownName]) + ["\(name)"]
    next.fence = fence
    return next
  }

  /// These without one that is known to have stored nothing.
  package func removing(_ name: UInt64) -> CompletionAttempts {
    var next = self
    next.names.removeAll { $0 == "\(name)" }
    return next.isEmpty ? CompletionAttempts() : next
  }
}

extension UploadRecord {
  /// The attempts to store the value whose outcome is open.
  package var attempts: CompletionAttempts {
    get { CompletionAttempts(lines: attemptLines, hasBegun: phase != .open) }
    set {
      attemptLines = newValue.lines
      if phase == .open, !newValue.isEmpty { (phase, byteCount) = (.composing, offset) }
    }
  }
}
