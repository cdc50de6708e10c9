import KVCore

/// The rules for removing parts, each of which a simulation can leave out to show that it is needed. A node keeps all.
package struct PartRules: OptionSet, Hashable, Sendable {
  package let rawValue: UInt8

  package init(rawValue: UInt8) { self.rawValue = rawValue }

  /// All of them.
  package static let all = PartRules(rawValue: .max)

  /// The parts of an upload stay as long as its record says that it is unfinished.
  package static let keepsUnfinishedUploads = PartRules(rawValue: 1 << 0)
  /// The record is read before the key: in the other order, an upload that ends between the two reads is found in neither.
  package static let asksRecordFirst = PartRules(rawValue: 1 << 1)
  /// A question without an answer keeps the parts.
  package static let keepsWhenUnsure = PartRules(rawValue: 1 << 2)
  /// A part goes only when it has not been needed for the time that readers get.
  package static let waitsForReaders = PartRules(rawValue: 1 << 3)
  /// That time begins anew whenever the part turns out to be needed, as after a commit that took effect late.
  package static let forgetsWhenNeeded = PartRules(rawValue: 1 << 4)
  /// An upload that is given up takes its parts along only if their list cannot be in force.
  package static let sparesListedParts = PartRules(rawValue: 1 << 5)
  /// The list names each part that counts: others of the same upload, left by attempts that failed, go.
  package static let comparesNames = PartRules(rawValue: 1 << 6)
}

extension UploadRecord {
  /// Whether a list of the upload's parts may be in force, may have been, or may yet be.
  package func mayBeListed(rules: PartRules = .all) -> Bool {
    (phase == .listing || phase == .complete && parts.isEmpty) && rules.contains(.sparesListedParts)
  }

  /// The parts that can go at once when this very record has ended its upload.
  package func disposableParts(rules: PartRules = .all) -> [ValuePart] { mayBeListed(rules: rules) ? [] : parts }
}

/// The questions by which a host finds out which parts of one upload are still needed.
package struct PartInquiry: Sendable {
  /// What is read, each from a majority of its owners.
  package enum Question: Sendable { case record, key }

  /// What a read has found.
  package enum Reply: Sendable {
    case record(UploadRecord?)
    /// The parts that the key's versions name.
    case key(Set<PartName>)
    case unknown
  }

  private let upload: UploadHandle
  private let rules: PartRules
  private var questions: [Question]
  private var needsAll = false
  private var listed: Set<PartName> = []
  /// Whether a part that is not needed may have been in a list. Otherwise it can go at once.
  package private(set) var mayHaveReaders: Bool

  /// Nothing has been asked yet. No list ever names the parts of S3's uploads.
  package init(about upload: UploadHandle, mayBeListed: Bool = true, rules: PartRules = .all) {
    (self.upload, self.rules, mayHaveReaders) = (upload, rules, mayBeListed)
    questions = !mayBeListed ? [.record] : rules.contains(.asksRecordFirst) ? [.record, .key] : [.key, .record]
  }

  /// What to ask once the last question has its reply; nil if it is decided.
  package var question: Question? { needsAll ? nil : questions.first }

  /// Takes the reply to `question`.
  package mutating func take(_ reply: Reply) {
    questions.removeFirst()
    switch reply {
    case .record(let record):
      needsAll = record?.isUnfinished == true && rules.contains(.keepsUnfinishedUploads)
      if record?.mayBeListed(rules: rules) == false { mayHaveReaders = false }
    case .key(let names):
      listed = names
      needsAll = !rules.contains(.comparesNames) && names.contains { $0.upload == upload }
    case .unknown: needsAll = rules.contains(.keepsWhenUnsure)
    }
  }

  /// Whether a part must stay. One of S3's has no name.
  package func needs(_ part: PartName?) -> Bool { question != nil || needsAll || part.map(listed.contains) == true }
}

/// Since when a host's parts have not been needed. It is in memory and by the monotonic clock, so a restart only keeps them longer.
package struct UnneededParts: Sendable {
  /// How many are waited for at a time. Further ones have their turn later.
  private static let countMax = 200_000

  private let rules: PartRules
  private var since: [PartName: Instant] = [:]
  private var sinceLastSweep: [PartName: Instant] = [:]

  /// None yet.
  package init(rules: PartRules = .all) { self.rules = rules }

  /// Begins to go through the parts anew. One that the last sweep has not found unneeded is forgotten.
  package mutating func beginSweep() {
    sinceLastSweep = since
    if rules.contains(.forgetsWhenNeeded) { since = [:] }
  }

  /// Notes that an inquiry which has just ended does not need the part. True if the part is to be removed now.
  package mutating func isDue(_ part: PartName, at now: Instant, after retention: Duration) -> Bool {
    let first = sinceLastSweep[part] ?? now
    if since.count < Self.countMax { since[part] = first }
    return now.since(first) >= retention || !rules.contains(.waitsForReaders)
  }
}
