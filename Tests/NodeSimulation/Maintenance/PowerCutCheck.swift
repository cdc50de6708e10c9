import SimulatedSystem
import SimulationSupport

/// Judges single operations by what a power cut would leave of them.
struct PowerCutCheck {
  /// A file that vouches for the files whose paths begin with `covered`.
  typealias Marker = (path: String, covered: String)

  /// For each cut, what share of the changes that were not synced it keeps.
  private static let keptShares = [0, 0.2, 0.5, 0.8]

  let disk: SimulatedDisk
  let driver: Driver

  /// When the operation returns, it must have synced all changes of files and all new directories.
  func expectDurable(_ name: String, _ operation: () async throws -> Void) async throws {
    disk.replace(by: disk.image)
    let before = DiskTree(disk.image)
    try await operation()
    driver.note("maintenance operations", name)
    let (visible, synced) = (DiskTree(disk.image), DiskTree(disk.journal.synced))
    guard visible.files != before.files || visible.directories != before.directories else {
      throw Violation("\(name) has done nothing")
    }
    let changed = Set(visible.files.keys).union(synced.files.keys).filter { visible.files[$0] != synced.files[$0] }
    if let path = changed.union(visible.directories.subtracting(synced.directories)).min() {
      throw Violation("\(name) returns without having synced \(path)")
    }
  }

  /// The same, and a power cut after any of its system calls must do no harm. `discards` says that it may remove or replace values.
  func expectSafe(_ name: String, marker: Marker? = nil, discards: Bool = false, _ operation: () async throws -> Void)
    async throws
  {
    try await expectDurable(name, operation)
    let moments = disk.journal.moments
    let seen = moments.map { DiskTree($0.visible) }
    for moment in moments {
      for share in Self.keptShares {
        let left = DiskTree(driver.draw { random in moment.afterPowerCut { random.chance(share) } })
        if let harm = Self.harm(in: left, seen, marker, discards) {
          throw Violation("a power cut during \(name) \(harm)")
        }
      }
    }
  }

  /// Has the sync after an operation's first call of a kind fail, and runs the operation again.
  func retrying(after kind: SimulatedKind, _ operation: () throws -> Void) throws {
    disk.before(kind) { disk.before(.sync, .syncAll) { throw Violation("no room") } }
    guard (try? operation()) == nil else { throw Violation("a failing sync goes unnoticed") }
    try operation()
  }

  /// `seen` is all that programs could see, from the operation's beginning to its end.
  private static func harm(in left: DiskTree, _ seen: [DiskTree], _ marker: Marker?, _ discards: Bool) -> String? {
    let (before, after) = (seen[0], seen[seen.count - 1])
    for (inode, path) in before.values.sorted(by: <) where left.values[inode] == nil {
      let isDiscarded = discards && after.values[inode] == nil && (after.files[path] == nil || left.files[path] != nil)
      if !isDiscarded { return "loses \(path)" }
    }
    if let path = left.files.filter({ path, file in !seen.contains { $0.files[path] == file } }).keys.min() {
      return "tears \(path)"
    }
    guard let (path, covered) = marker, let found = left.files[path] else { return nil }
    let vouched = [before, after].filter { $0.files[path] == found }.map { $0.files(below: covered) }
    return vouched.isEmpty || vouched.contains(left.files(below: covered)) ? nil : "leaves a false \(path)"
  }
}
