import KVLinux
import Testing

struct ControlGroupTests {
  private func limits(_ membership: String, _ files: [String: String]) -> [Int?] {
    let limits = ControlGroupLimits { path in
      path == "/proc/self/cgroup" ? membership : files[String(path.trimmingPrefix("/sys/fs/cgroup/"))]
    }
    return [limits.processorCount, limits.memoryBytes]
  }

  @Test func theLowestLimitOfAGroupAndItsAncestorsCounts() {
    let files = [
      "system.slice/cpu.max": "250000 100000\n", "system.slice/memory.max": "4096000\n",
      "system.slice/kvnode.service/cpu.max": "max 100000\n", "system.slice/kvnode.service/memory.max": "max\n",
      "system.slice/kvnode.service/memory.high": "2048000\n", "user.slice/memory.max": "4096\n",
    ]
    #expect(limits("0::/system.slice/kvnode.service\n", files) == [3, 2_048_000])
  }

  @Test func aContainerSeesItsOwnGroupAtTheTop() {
    #expect(limits("0::/\n", ["cpu.max": "50000 100000\n", "memory.max": "8192\n"]) == [1, 8192])
  }

  @Test func theOlderHierarchiesCountToo() {
    let files = [
      "cpu,cpuacct/a/cpu.cfs_quota_us": "200000\n", "cpu,cpuacct/a/cpu.cfs_period_us": "100000\n",
      "cpu,cpuacct/cpu.cfs_quota_us": "-1\n", "cpu,cpuacct/cpu.cfs_period_us": "100000\n",
      "memory/b/memory.limit_in_bytes": "8192\n", "memory/memory.limit_in_bytes": "9223372036854771712\n",
    ]
    #expect(limits("4:memory:/b\n1:cpu,cpuacct:/a\n0::/\n", files) == [2, 8192])
  }

  @Test(arguments: ["", "max", "0 0", "-1 100000", "1 2 3x", "nonsense"])
  func whatIsNoLimitSetsNone(text: String) {
    #expect(limits("0::/\nno line\n", ["cpu.max": text, "memory.max": "max"]) == [nil, nil])
  }
}
