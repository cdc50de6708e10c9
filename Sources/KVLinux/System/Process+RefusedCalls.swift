import CLinux
import Glibc

extension Process {
  /// The optional system calls that a seccomp(2) filter blocks although the kernel supports them. The node works
  /// without them, but more slowly.
  package static var blockedSystemCalls: [String] {
    // The descriptor is invalid, so a call that passes the filter fails with EBADF.
    let probes: [(name: String, since: [Int], call: () -> Int)] = [
      ("openat2", [5, 12], { Int(clinux_open_cached(-1, "probe")) }),
      ("cachestat", [6, 5], { clinux_cached_pages(-1, 0, 1) }),
    ]
    let version = kernelVersion
    return probes.filter { name, since, call in
      do throws(SystemError) {
        _ = try systemCall(name, call)
        return false
      } catch {
        return [EPERM, EACCES, ENOSYS].contains(error.code) && !version.lexicographicallyPrecedes(since)
      }
    }.map(\.name)
  }

  /// The kernel's major and minor version (uname(2)).
  private static var kernelVersion: [Int] {
    var system = utsname()
    guard uname(&system) == 0 else { return [] }
    let release = withUnsafeBytes(of: system.release) { String(decoding: $0.prefix { $0 != 0 }, as: UTF8.self) }
    return release.split { !$0.isNumber }.prefix(2).compactMap { Int($0) }
  }
}
