import KVCore
import KVFollow
import Synchronization

/// The findings and changes of one pass over the keys.
struct ImportTally: Sendable {
  static let namedKeysMax = 10_000
  private static let samplesMax = 32

  /// A count of values and delete markers, with their total size.
  struct Amount: Sendable {
    var valueCount = 0
    var markerCount = 0
    var byteCount = 0

    var isEmpty: Bool { valueCount + markerCount == 0 }

    mutating func add(_ version: Fingerprint) {
      add(
        Amount(
          valueCount: version.isMarker ? 0 : 1, markerCount: version.isMarker ? 1 : 0, byteCount: version.byteCount))
    }

    mutating func add(_ other: Amount) {
      (valueCount, markerCount) = (valueCount + other.valueCount, markerCount + other.markerCount)
      // The sizes come from the source and are not trusted, so cap the sum to prevent an overflow.
      byteCount = min(byteCount + other.byteCount, .max / 4)
    }

    /// Returns a text such as `3 objects (1.2 MiB) and 1 delete marker`.
    func text(_ noun: String) -> String {
      "\(Counted(valueCount, noun)) (\(Quantity.bytes(byteCount)))"
        + (markerCount > 0 ? " and \(Counted(markerCount, "delete marker"))" : "")
    }
  }

  /// The current objects that the source lists. `oldVersions` counts its other versions and its delete markers.
  var objects = Amount()
  var oldVersions = Amount()
  /// The first value that the source lists.
  var sample: SourceVersion?
  /// The versions copied to this cluster, or in a survey those that would be copied.
  var copied = Amount()
  var deletedCount = 0
  var amendedCount = 0
  var removedCount = 0
  /// The smallest value that did not fit. This pass of a follower tries no value of that size or more.
  var outOfSpace: (error: CommandError, byteCount: Int)?
  /// The number of deletions that an import has left to its next pass.
  var deferredDeletionCount = 0
  /// The number of current values in this cluster, and the first few of their keys.
  var targetValueCount = 0
  private(set) var targetSamples: [[UInt8]] = []
  /// The number of keys with an archived version that is still to be copied. Only a survey counts them.
  var archivedKeyCount = 0
  /// The number of entries in the slot listings of both clusters.
  var listedCount = 0
  /// The number of keys that would be changed. Only a survey counts them.
  var changedKeyCount = 0
  /// The number of copied values whose bytes could not be verified by their ETag.
  var unverifiedCount = 0
  /// The number of keys that differ because clients have written them here. `unimportableKeyCount` counts the keys that
  /// differ for other permanent reasons.
  var locallyWrittenKeyCount = 0
  var unimportableKeyCount = 0
  /// The first `namedKeysMax` of the unimportable keys, with the reasons.
  private(set) var unimportableKeys: [[UInt8]: String] = [:]
  /// The number of keys that changed at the source while they were being verified.
  var changedDuringVerificationCount = 0

  var skippedKeyCount: Int { locallyWrittenKeyCount + unimportableKeyCount }
  var hasChanges: Bool { !copied.isEmpty || deletedCount + deferredDeletionCount + changedDuringVerificationCount > 0 }

  mutating func add(unimportable key: [UInt8], _ reason: String) {
    unimportableKeyCount += 1
    if unimportableKeys.count < Self.namedKeysMax { unimportableKeys[key] = reason }
  }

  mutating func add(present current: TargetVersion?) {
    guard let current, !current.fingerprint.isMarker else { return }
    targetValueCount += 1
    if targetSamples.count < Self.samplesMax { targetSamples.append(current.key) }
  }

  mutating func add(listed versions: [SourceVersion], isAddressable: Bool = true) {
    for version in versions {
      let fingerprint = version.fingerprint
      if version.isCurrent, !fingerprint.isMarker { objects.add(fingerprint) } else { oldVersions.add(fingerprint) }
      if sample == nil, !fingerprint.isMarker, isAddressable { sample = version }
    }
  }

  /// Adds the changes made by earlier passes.
  mutating func add(changesOf earlier: ImportTally) {
    copied.add(earlier.copied)
    deletedCount += earlier.deletedCount
    unverifiedCount += earlier.unverifiedCount
  }

  /// A summary of the changes, or nil if there were none.
  var changesText: String? {
    let parts = [
      copied.isEmpty ? nil : "copied \(copied.text("value"))",
      deletedCount == 0 ? nil : "deleted \(Quantity.values(deletedCount))",
      amendedCount == 0 ? nil : "changed the tags or locks of \(Quantity.values(amendedCount))",
      removedCount == 0 ? nil : "removed \(Counted(removedCount, "old version"))",
      unverifiedCount == 0
        ? nil : "no ETag proves the bytes of \(Quantity.values(unverifiedCount)) (--verify reads them again)",
    ].compactMap(\.self)
    return parts.isEmpty ? nil : parts.joined(separator: "; ")
  }

  var sourceText: String {
    objects.text("object") + (oldVersions.isEmpty ? "" : ", \(oldVersions.text("old version"))")
  }
}

/// An `ImportTally` behind a lock, which all tasks of a pass update.
final class SharedTally: Sendable {
  private let tally = Mutex(ImportTally())

  var value: ImportTally { tally.withLock { $0 } }

  func update(_ change: (inout ImportTally) -> Void) { tally.withLock { change(&$0) } }
}
