/// The resource limits that a process's control groups and their ancestors impose (cgroups(7)), for example through a
/// unit's `CPUQuota=` and `MemoryMax=`.
package struct ControlGroupLimits: Equatable, Sendable {
  /// The CPU quota, rounded up to whole processors, or nil if there is none.
  package private(set) var processorCount: Int?
  /// The memory limit, or nil if there is none.
  package private(set) var memoryBytes: Int?

  /// The limits of this process. A file that cannot be read sets no limit.
  static let currentProcess = ControlGroupLimits { path in
    (try? File(path: path).contents(bytesMax: 64 << 10)).map { String(decoding: $0, as: UTF8.self) }
  }

  /// Collects the limits, using `read` to get the text of each file in /proc and /sys.
  package init(read: (String) -> String?) {
    for line in (read("/proc/self/cgroup") ?? "").split(separator: "\n") {
      let fields = line.split(separator: ":", maxSplits: 2, omittingEmptySubsequences: false)
      guard fields.count == 3 else { continue }
      // The unified hierarchy (v2) lists no controllers. Each v1 hierarchy is mounted under the names of its
      // controllers.
      let mount = fields[1].isEmpty ? ["/sys/fs/cgroup"] : ["/sys/fs/cgroup", fields[1]]
      let names = fields[2].split(separator: "/")
      for depth in 0...names.count {
        let directory = (mount + names.prefix(depth)).joined(separator: "/")
        add { name in (read("\(directory)/\(name)") ?? "").split(whereSeparator: \.isWhitespace).map { Int($0) } }
      }
    }
  }

  /// Applies the limits of one group. `numbers` returns the words of one of the group's files, with nil for a word such
  /// as `max`.
  private mutating func add(_ numbers: (String) -> [Int?]) {
    for name in ["memory.max", "memory.high", "memory.limit_in_bytes"] {
      if case let bytes?? = numbers(name).first, bytes > 0 { memoryBytes = min(memoryBytes ?? .max, bytes) }
    }
    for words in [numbers("cpu.max"), numbers("cpu.cfs_quota_us") + numbers("cpu.cfs_period_us")] {
      guard words.count == 2, let quota = words[0], let period = words[1], quota > 0, period > 0 else { continue }
      processorCount = min(processorCount ?? .max, (quota - 1) / period + 1)
    }
  }
}
