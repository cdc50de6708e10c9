import KVStore

/// Detects mass deletions: checks whether many values in a host's latest backups are missing from the new one, because
/// they were deleted or overwritten.
struct MassDeletionCheck {
  /// The number of earlier backups to compare with. A deletion that was in progress during the last backup is only
  /// visible in comparison with the one before.
  private static let comparedCount = 2

  /// The samples of the earlier backups, oldest first.
  private var samples: [(name: BackupName, sample: ValueSample)] = []
  private var missing: Set<UInt64>

  init(of archive: BackupArchive, except released: BackupName?) throws(CommandError) {
    for name in archive.complete.suffix(Self.comparedCount) where released.map({ name > $0 }) ?? true {
      let sample =
        if let inventory = try archive.inventory(of: name) { inventory.sample } else {
          try Self.drawSample(of: name, in: archive)
        }
      samples.append((name, sample))
    }
    missing = Set(samples.flatMap(\.sample.fingerprints))
  }

  /// Records that the new backup contains the value with `fingerprint`.
  mutating func markPresent(_ fingerprint: UInt64) { missing.remove(fingerprint) }

  /// The latest backup of which at least a tenth of the values are missing from the new one.
  var lastBackupBeforeMassDeletion: BackupName? { samples.last { $0.sample.hasLostATenth(missing) }?.name }

  /// Samples the values of a backup made by 0.10.0, which has no inventory.
  private static func drawSample(of name: BackupName, in archive: BackupArchive) throws(CommandError) -> ValueSample {
    var sample = ValueSample()
    for store in try archive.manifest(of: name).stores {
      _ = try StoreCensus(of: archive.place[name][store.name]) { sample.add($0) }
    }
    return sample
  }
}
