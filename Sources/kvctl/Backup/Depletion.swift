import KVStore

/// Finds out whether a host's last backups have many values that the new one lacks, because they were deleted or overwritten.
struct Depletion {
  /// A deletion that was under way during the last backup shows only in a comparison with the one before.
  private static let comparedCount = 2

  /// The oldest comes first.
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

  /// Records that the new backup has a value.
  mutating func noteSurvivor(_ fingerprint: UInt64) { missing.remove(fingerprint) }

  /// The last backup that has lost a tenth of its values or more.
  var lastDepleted: BackupName? { samples.last { $0.sample.hasLostATenth(missing) }?.name }

  /// For a backup of 0.10.0, which has no inventory.
  private static func drawSample(of name: BackupName, in archive: BackupArchive) throws(CommandError) -> ValueSample {
    var sample = ValueSample()
    for store in try archive.manifest(of: name).stores {
      _ = try StoreCensus(of: archive.place[name][store.name]) { sample.add($0) }
    }
    return sample
  }
}
