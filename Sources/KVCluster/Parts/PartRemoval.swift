import KVCore

/// The safety rules for removing parts. A node applies all of them; a simulation can disable one to show that it is
/// needed.
package struct PartRules: OptionSet, Hashable, Sendable {
  package let rawValue: UInt8

  package init(rawValue: UInt8) { self.rawValue = rawValue }

  package static let all = PartRules(rawValue: .max)

  /// The parts of an upload stay as long as its record says that it is unfinished.
  package static let keepsUnfinishedUploads = PartRules(rawValue: 1 << 0)
  /// The record is read before the key: in the other order, an upload that ends between the two reads is found in
  /// neither.
  package static let readsRecordBeforeKey = PartRules(rawValue: 1 << 1)
  /// If a read gets no response, the parts stay.
  package static let keepsWhenUnsure = PartRules(rawValue: 1 << 2)
  /// A part is deleted only after it has been unreferenced for `PartRetention=`, which protects readers.
  package static let waitsForReaders = PartRules(rawValue: 1 << 3)
  /// The retention period starts again whenever the part is found to be referenced, for example after a commit that
  /// took effect late.
  package static let restartsRetentionWhenReferenced = PartRules(rawValue: 1 << 4)
  /// The parts of an abandoned upload are deleted without retention only if no part list can name them.
  package static let sparesListedParts = PartRules(rawValue: 1 << 5)
  /// A part that the list does not name is deleted, even if it belongs to the same upload. Failed attempts leave such
  /// parts.
  package static let comparesNames = PartRules(rawValue: 1 << 6)
}

extension UploadRecord {
  /// Returns whether a list of the upload's parts may be, may have been, or may yet become the key's value.
  package func mayHaveReferencedParts(rules: PartRules = .all) -> Bool {
    (phase == .listing || phase == .complete && parts.isEmpty) && rules.contains(.sparesListedParts)
  }

  /// Returns the parts that can be deleted immediately once this record has ended its upload.
  package func disposableParts(rules: PartRules = .all) -> [ValuePart] {
    mayHaveReferencedParts(rules: rules) ? [] : parts
  }
}

/// The sequence of reads by which a host determines which parts of one upload are still needed.
package struct PartInquiry: Sendable {
  /// The item to read from a quorum of its owners: the upload's record, or the key that it writes.
  package enum Lookup: Sendable { case record, key }

  /// The result of a read.
  package enum Reply: Sendable {
    case record(UploadRecord?)
    /// The parts that the key's versions name.
    case key(Set<PartName>)
    case unknown
  }

  private let upload: UploadHandle
  private let rules: PartRules
  private var pendingReads: [Lookup]
  private var needsAll = false
  private var listed: Set<PartName> = []
  /// Whether an unneeded part may once have been in a list, and so may still have readers. If not, it can be deleted
  /// immediately.
  package private(set) var mayHaveReaders: Bool

  /// Starts an inquiry. Pass false as `mayBeListed` for S3 multipart uploads, whose parts no list ever
  /// names.
  package init(about upload: UploadHandle, mayBeListed: Bool = true, rules: PartRules = .all) {
    (self.upload, self.rules, mayHaveReaders) = (upload, rules, mayBeListed)
    pendingReads =
      !mayBeListed ? [.record] : rules.contains(.readsRecordBeforeKey) ? [.record, .key] : [.key, .record]
  }

  /// The next read to perform; nil once the inquiry is complete.
  package var nextRead: Lookup? { needsAll ? nil : pendingReads.first }

  /// Records the result of the read that `nextRead` names.
  package mutating func record(_ reply: Reply) {
    pendingReads.removeFirst()
    switch reply {
    case .record(let record):
      needsAll = record?.isUnfinished == true && rules.contains(.keepsUnfinishedUploads)
      if record?.mayHaveReferencedParts(rules: rules) == false { mayHaveReaders = false }
    case .key(let names):
      listed = names
      needsAll = !rules.contains(.comparesNames) && names.contains { $0.upload == upload }
    case .unknown: needsAll = rules.contains(.keepsWhenUnsure)
    }
  }

  /// Returns whether a part must stay. Pass nil for a part of an S3 multipart upload, which has no name.
  package func needs(_ part: PartName?) -> Bool { nextRead != nil || needsAll || part.map(listed.contains) == true }
}

/// Tracks since when each of a host's parts has been unreferenced. The times are kept in memory and use the monotonic
/// clock, so a restart only delays the removal.
package struct UnneededParts: Sendable {
  /// The maximum number of parts that are tracked at a time. Further parts are handled by later sweeps.
  private static let countMax = 200_000

  private let rules: PartRules
  private var unneededSince: [PartName: Instant] = [:]
  private var sinceLastSweep: [PartName: Instant] = [:]

  package init(rules: PartRules = .all) { self.rules = rules }

  /// Starts a new sweep over the parts. Parts that the previous sweep did not find unneeded are forgotten.
  package mutating func beginSweep() {
    sinceLastSweep = unneededSince
    if rules.contains(.restartsRetentionWhenReferenced) { unneededSince = [:] }
  }

  /// Records that an inquiry has just found the part unneeded. Returns true if its retention is over and it should be
  /// removed now.
  package mutating func isDue(_ part: PartName, at now: Instant, after retention: Duration) -> Bool {
    let first = sinceLastSweep[part] ?? now
    if unneededSince.count < Self.countMax { unneededSince[part] = first }
    return now.since(first) >= retention || !rules.contains(.waitsForReaders)
  }
}
