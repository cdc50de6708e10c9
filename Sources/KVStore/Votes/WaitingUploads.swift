import KVCore
import KVLinux

/// The uploads that wait in the staging area, and when each was last known to be needed.
///
/// No vote relies on them: an owner votes by moving the file out of the staging area. One that lacks the bytes fetches them or
/// gives no vote. So removing a file too early costs a transfer or fails a write, and never loses a value.
///
/// The times are those of a clock that nothing sets. The times of the files are the wall clock's, which may jump.
package struct WaitingUploads: Sendable {
  /// How long a file stays after it was last changed or needed. A slow owner may still be asked to accept it, or fetch it.
  package static let lease = Geometry.period(seconds: 60)
  /// How long a file stays unchanged at most, for whatever reason.
  package static let ageMax = Duration.seconds(24 * 3600)

  private struct Entry {
    let upload: VersionID?
    let inode: UInt
    let changedAtNanoseconds: Int64
    let since: Instant
    var neededAt: Instant
  }

  /// As many as there are files.
  private var entries: [String: Entry] = [:]

  package init() {}

  /// Takes note of the files that there are now.
  mutating func look(at files: [String: File.Status], _ now: Instant) {
    let before = exchange(&entries, with: [:])
    for (name, file) in files {
      let same = before[name].flatMap {
        $0.inode == file.inode && $0.changedAtNanoseconds == file.changedAtNanoseconds ? $0 : nil
      }
      entries[name] =
        same
        ?? Entry(
          upload: StoreName.upload(in: name), inode: file.inode, changedAtNanoseconds: file.changedAtNanoseconds,
          since: now, neededAt: now)
    }
  }

  /// The uploads whose files were there before the look at that time. Most are accepted within moments.
  package func uploads(seenBefore now: Instant) -> Set<VersionID> {
    Set(entries.values.filter { $0.since < now }.compactMap(\.upload))
  }

  /// Takes note that these are still needed.
  package mutating func renew(_ needed: Set<VersionID>, at now: Instant) {
    for (name, entry) in entries where entry.upload.map(needed.contains) ?? false { entries[name]?.neededAt = now }
  }

  /// The names of the files that are to go. Those that are `kept` need no renewal.
  func expired(at now: Instant, kept: Set<String>) -> [String] {
    entries.filter { name, entry in
      now.since(entry.since) >= Self.ageMax || now.since(entry.neededAt) >= Self.lease && !kept.contains(name)
    }.map(\.key)
  }
}
