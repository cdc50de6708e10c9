import KVCore
import KVLinux

/// The uploads that wait in the staging area, and when each was last known to be needed.
///
/// No vote relies on these files: an owner votes by moving the file out of the staging area, and an owner that lacks
/// the bytes fetches them or does not vote. Removing a file too early therefore costs a transfer or fails a write, but
/// never loses a value.
///
/// All times come from the monotonic clock, because the files' own timestamps follow the wall clock, which may jump.
package struct WaitingUploads: Sendable {
  /// How long a file is kept after it was last changed or needed. A slow owner may still be asked to accept it, or may
  /// fetch it.
  package static let lease = Geometry.period(seconds: 60)
  /// The longest time that an unchanged file is kept, even if it is still needed.
  package static let ageMax = Duration.seconds(24 * 3600)

  /// One staged file. `since` is when it was first seen with this inode and change time.
  private struct Entry {
    let blob: BlobID?
    let inode: UInt
    let changedAtNanoseconds: Int64
    let since: Instant
    var neededAt: Instant
  }

  /// One entry for each staged file, by name.
  private var entries: [String: Entry] = [:]

  package init() {}

  /// Replaces the entries with the files that are staged now. An unchanged file keeps its times.
  mutating func update(at files: [String: File.Status], _ now: Instant) {
    let before = exchange(&entries, with: [:])
    for (name, file) in files {
      let same = before[name].flatMap {
        $0.inode == file.inode && $0.changedAtNanoseconds == file.changedAtNanoseconds ? $0 : nil
      }
      entries[name] =
        same
        ?? Entry(
          blob: StoreName.blob(in: name), inode: file.inode, changedAtNanoseconds: file.changedAtNanoseconds,
          since: now, neededAt: now)
    }
  }

  /// Returns the uploads whose files were already seen before `now`. Most uploads are accepted within moments and never
  /// appear here.
  package func uploads(seenBefore now: Instant) -> Set<BlobID> {
    Set(entries.values.filter { $0.since < now }.compactMap(\.blob))
  }

  /// Renews the leases of the uploads that are still needed.
  package mutating func renew(_ needed: Set<BlobID>, at now: Instant) {
    for (name, entry) in entries where entry.blob.map(needed.contains) ?? false { entries[name]?.neededAt = now }
  }

  /// Returns the names of the files that should be removed. Files in `kept` need no lease, but `ageMax` still applies
  /// to them.
  func expired(at now: Instant, kept: Set<String>) -> [String] {
    entries.filter { name, entry in
      now.since(entry.since) >= Self.ageMax || now.since(entry.neededAt) >= Self.lease && !kept.contains(name)
    }.map(\.key)
  }
}
