import KVHTTP

/// The unresolved attempts to complete an upload: each may have stored the value, or may still do so. They are kept in
/// the upload's record.
package struct CompletionAttempts: Equatable, Sendable {
  private static let fieldName = "Kvnode-Attempts"
  private static let countMax = 16
  /// The name for attempts that cannot be identified, and that therefore no request will withdraw.
  private static let unknownName = "0"
  /// The name that marks an abort.
  private static let abortName = "abort"

  private var names: [String] = []
  /// The precondition that a further attempt must use for its write while there are unresolved attempts.
  package private(set) var fence = Preconditions()

  package init() {}

  /// Creates one unidentified attempt, such as an earlier release makes.
  package init(unknownUnder fence: Preconditions) { (names, self.fence) = ([Self.unknownName], fence) }

  /// Parses the format of `lines`. Earlier releases wrote only the fence, and did so before they began to write. If the
  /// fence cannot be parsed, no further attempt is admitted.
  init(lines: [UInt8], hasBegun: Bool) {
    self.init()
    guard hasBegun, !lines.isEmpty else { return }
    let fields = try? HTTPFields.parse(section: lines)
    let stated = fields.flatMap { try? Preconditions($0, now: HTTPDate(secondsSince1970: 0)) }
    self = CompletionAttempts(unknownUnder: stated.flatMap { $0.isEmpty ? nil : $0 } ?? .alwaysFailing)
    let listed = fields?[Self.fieldName]?.split(separator: " ").map(String.init) ?? []
    if !listed.isEmpty { names = listed }
  }

  /// The attempts as HTTP header lines.
  var lines: [UInt8] {
    isEmpty ? [] : fence.lines + ([Self.fieldName: names.joined(separator: " ")] as HTTPFields).lines
  }

  package var isEmpty: Bool { names.isEmpty }

  /// Whether an abort has begun, after which no attempt may start to write.
  package var isAborting: Bool { names.contains(Self.abortName) }

  /// Whether any attempt is unresolved. The mark of an abort does not count.
  package var hasOpenAttempt: Bool { names.contains { $0 != Self.abortName } }

  /// The version that the fence requires the key to hold; nil if the fence names none.
  package var fencedVersion: BlobID? {
    var fields = HTTPFields()
    fence.append(to: &fields)
    return fields[Preconditions.versionField].flatMap { BlobID($0) }
  }

  /// The attempts with the mark of an abort.
  package var aborting: CompletionAttempts {
    var next = self
    if !isAborting { next.names.append(Self.abortName) }
    next.fence = .alwaysFailing
    return next
  }

  package func contains(_ name: UInt64) -> Bool { names.contains("\(name)") }

  /// Returns the attempts with one added. `name` must not be 0.
  package func adding(_ name: UInt64, fence: Preconditions) -> CompletionAttempts {
    var next = self
    next.names = (names.count < Self.countMax ? names : [Self.unknownName]) + ["\(name)"]
    next.fence = fence
    return next
  }

  /// Returns the attempts without the named one, which must be known to have stored nothing.
  package func removing(_ name: UInt64) -> CompletionAttempts {
    var next = self
    next.names.removeAll { $0 == "\(name)" }
    return next.isEmpty ? CompletionAttempts() : next
  }
}

extension UploadRecord {
  /// The attempts to store the value whose outcome is not known yet.
  package var attempts: CompletionAttempts {
    get { CompletionAttempts(lines: attemptLines, hasBegun: phase != .open) }
    set {
      attemptLines = newValue.lines
      if phase == .open, !newValue.isEmpty { (phase, byteCount) = (.composing, offset) }
    }
  }
}
