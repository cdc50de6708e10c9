import KVStore

/// The policy that decides which of a host's backups are kept, in addition to the marked ones.
struct Retention: Equatable, Sendable {
  /// The number of most recent backups to keep.
  var lastCount = 2
  /// The number of days and of weeks for which the latest backup is kept. Only days and weeks that have a backup count,
  /// so neither a pause in the backups nor a wrong clock causes more to be removed.
  var dayCount = 0
  var weekCount = 0
  /// True if only `--keep` was given. No backup is then kept for any other reason, unless it is already held.
  var keepsOnlyLastCount = false

  var isByAge: Bool { dayCount > 0 || weekCount > 0 }

  /// Returns the backups to keep. `names` must be in ascending order.
  func backupsToKeep(of names: [BackupName]) -> Set<BackupName> {
    func latest(ofLast count: Int, _ period: (_ day: Int) -> Int) -> [BackupName] {
      let byPeriod = Dictionary(names.compactMap { name in name.dayNumber.map { (period($0), name) } }) { $1 }
      return Array(byPeriod.values.sorted().suffix(count))
    }
    // Weeks begin on Monday, and day 0 was a Thursday.
    return Set(names.suffix(lastCount)).union(latest(ofLast: dayCount) { $0 }).union(
      latest(ofLast: weekCount) { ($0 + 3) / 7 })
  }
}
