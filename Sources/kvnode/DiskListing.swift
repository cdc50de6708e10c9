import KVCore
import KVLinux

/// The output of `kvnode --list-disks`, which gives the service's root helper the information that it needs about
/// `Disks=`.
enum DiskListing {
  /// Returns a line `pattern PATTERN` for each pattern, `disk PATH` for each matching mount, and `writable PATH` for
  /// each directory that the sandbox must keep writable.
  static func text(_ patterns: [String], _ mounts: MountTable) -> String {
    // Only plain paths are listed, because the lines pass through a shell and into a systemd unit.
    let disks = mounts.disks(matching: patterns).map(\.path).filter(DiskSettings.hasOnlyAllowedCharacters)
    // Prefer the directory above the mount points, so that a failed disk cannot prevent the sandbox from being set up.
    let writable = patterns.flatMap { pattern in
      let fixed = pattern.split(separator: "/").dropLast().prefix { !$0.contains(where: "*?[".contains) }
      return fixed.isEmpty ? disks.filter { MountTable.matches($0, [pattern]) } : ["/" + fixed.joined(separator: "/")]
    }
    return
      (patterns.map { "pattern \($0)\n" } + disks.map { "disk \($0)\n" }
      + Set(writable).sorted().map { "writable \($0)\n" }).joined()
  }
}
