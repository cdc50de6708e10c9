import KVStore

/// Which of a host's backups stay, apart from the marked ones.
struct Retention: Equatable, Sendable {
  /// So many of the latest.
  var lastCount = 2
  /// The latest backup of each of so many days and weeks. Only those that have a backup count, so neither a pause in the backups
  /// nor a wrong clock removes more.
  var dayCount = 0
  var weekCount = 0
  /// True for `--keep` alone, which keeps no backup for any other reason, unless it is held already.
  var isExact = false

  var isByAge: Bool { dayCount > 0 || weekCount > 0 }

  /// `names` are in ascending order.
  func kept(of names: [BackupName]) -> Set<BackupName> {
    func latest(ofLast count: Int, _ period: (_ day: Int) -> Int) -> [BackupName] {
      let byPeriod = Dictionary(names.compactMap { name in name.dayNumber.map { (period($0), name) } }) { $1 }
      return Array(byPeriod.values.sorted().suffix(count))
    }
    // Weeks begin on Monday, and day 0 was a Thursday.
    return Set(names.suffix(lastCount)).union(latest(ofLast: dayCount) { $0 }).union(
      latest(ofLast: weekCount) { ($0 + 3) / 7 })
  }
}
