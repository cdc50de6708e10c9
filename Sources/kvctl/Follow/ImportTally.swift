import KVCore
import KVFollow
import Synchronization

/// What one pass over the keys has found and done.
struct ImportTally: Sendable {
  /// Some values and delete markers.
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
      // The source states the sizes.
      byteCount = min(byteCount + other.byteCount, .max / 4)
    }

    /// `3 objects (1.2 MiB) and 1 delete marker`.
    func text(_ noun: String) -> String {
      "\(Counted(valueCount, noun)) (\(Quantity.bytes(byteCount)))"
        + (markerCount > 0 ? " and \(Counted(markerCount, "delete marker"))" : "")
    }
  }

  /// What the source lists.
  var objects = Amount()
  var oldVersions = Amount()
  /// The first of its values.
  var sample: SourceVersion?
  /// What was changed here; in a survey, what would be.
  var copied = Amount()
  var deletedCount = 0
  var amendedCount = 0
  var removedCount = 0
  /// The refusal after which this pass of a second site copies nothing more.
  var lackOfRoom: CommandError?
  /// The entries of the listings of slots, of both clusters.
  var listedCount = 0
  /// Only a survey counts these.
  var changedKeyCount = 0
  /// Values whose ETag proves nothing about their bytes.
  var unverifiedCount = 0
  /// Keys that differ because clients have written them here, and for other reasons that no retry ends.
  var writtenHereCount = 0
  var impossibleCount = 0
  /// Keys that the source has changed while they were verified.
  var changingCount = 0

  var leftCount: Int { writtenHereCount + impossibleCount }
  var hasChanges: Bool { !copied.isEmpty || deletedCount + changingCount > 0 }

  mutating func add(listed versions: [SourceVersion]) {
    for version in versions {
      let fingerprint = version.fingerprint
      if version.isCurrent, !fingerprint.isMarker { objects.add(fingerprint) } else { oldVersions.add(fingerprint) }
      if sample == nil, !fingerprint.isMarker { sample = version }
    }
  }

  /// Adds the changes of the passes before.
  mutating func add(changesOf earlier: ImportTally) {
    copied.add(earlier.copied)
    deletedCount += earlier.deletedCount
    unverifiedCount += earlier.unverifiedCount
  }

  /// Nil if there were none.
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

/// The tally that all tasks of a pass write.
final class SharedTally: Sendable {
  private let tally = Mutex(ImportTally())

  var value: ImportTally { tally.withLock { $0 } }

  func update(_ change: (inout ImportTally) -> Void) { tally.withLock { change(&$0) } }
}
