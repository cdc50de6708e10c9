import KVCore
import KVLinux

/// `kvnode --list-disks`: what the service's helper, which runs as root, has to know of `Disks=`.
enum DiskListing {
  /// A line `pattern PATTERN` for each of them, `disk PATH` for each mounted file system, and `writable PATH` for each directory that the sandbox must leave open.
  static func text(_ patterns: [String], _ mounts: MountTable) -> String {
    // The lines go through a shell and into a unit.
    let disks = mounts.disks(matching: patterns).map(\.path).filter(DiskSettings.isPlain)
    // The directory above the mount points: a disk that fails must not keep the sandbox from being set up.
    let writable = patterns.flatMap { pattern in
      let fixed = pattern.split(separator: "/").dropLast().prefix { !$0.contains(where: "*?[".contains) }
      return fixed.isEmpty ? disks.filter { MountTable.matches($0, [pattern]) } : ["/" + fixed.joined(separator: "/")]
    }
    return
      (patterns.map { "pattern \($0)\n" } + disks.map { "disk \($0)\n" }
      + Set(writable).sorted().map { "writable \($0)\n" }).joined()
  }
}
