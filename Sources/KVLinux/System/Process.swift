import CLinux
import Glibc

/// Properties of this process and its host, and operations on them.
package enum Process {
  /// The host's name (gethostname(2)).
  package static var hostName: String {
    var name = [CChar](repeating: 0, count: 256)
    guard gethostname(&name, name.count - 1) == 0 else { return "localhost" }
    return String(decoding: name.prefix { $0 != 0 }.map { UInt8(bitPattern: $0) }, as: UTF8.self)
  }

  package static var isRoot: Bool { geteuid() == 0 }

  /// The number of processors that this process can use, limited by its affinity (sched_getaffinity(2)) and its control
  /// group's CPU quota.
  package static var processorCount: Int {
    let count = Int(clinux_processor_count())
    let allowed = count > 0 ? count : max(1, sysconf(Int32(_SC_NPROCESSORS_ONLN)))
    return min(allowed, ControlGroupLimits.currentProcess.processorCount ?? .max)
  }

  /// The memory that this process and its share of the page cache may use, in bytes.
  package static let memoryBytes = min(
    Int(sysconf(Int32(_SC_PHYS_PAGES))) * Int(sysconf(Int32(_SC_PAGESIZE))),
    ControlGroupLimits.currentProcess.memoryBytes ?? .max)

  /// Returns an environment variable, or nil if it is unset, empty or not valid UTF-8 (getenv(3)).
  package static func environment(_ name: String) -> String? {
    guard let value = getenv(name), let text = String(validatingCString: value), !text.isEmpty else { return nil }
    return text
  }

  /// Raises the soft limit on open files to the hard limit, and returns it (getrlimit(2)).
  package static func raiseOpenFilesLimit() throws(SystemError) -> Int {
    var limit = rlimit()
    _ = try systemCall("getrlimit") { getrlimit(__rlimit_resource_t(RLIMIT_NOFILE.rawValue), &limit) }
    limit.rlim_cur = limit.rlim_max
    _ = try systemCall("setrlimit") { setrlimit(__rlimit_resource_t(RLIMIT_NOFILE.rawValue), &limit) }
    return Int(clamping: limit.rlim_cur)
  }

  /// Whether every command-line argument is valid UTF-8. `CommandLine.arguments` substitutes replacement characters for
  /// invalid bytes, so such an argument would name a different key.
  package static var argumentsAreValidUTF8: Bool {
    (0..<Int(CommandLine.argc)).allSatisfy { index in
      guard let argument = CommandLine.unsafeArgv[index] else { return true }
      return String(validatingCString: argument) != nil
    }
  }

  /// Returns the absolute path with all symbolic links resolved, or nil if that fails (realpath(3)).
  package static func resolvedPath(_ path: String) -> String? {
    guard let resolved = realpath(path, nil) else { return nil }
    defer { free(resolved) }
    return String(cString: resolved)
  }

  /// Atomically renames a file, replacing any file at `newPath` (rename(2)).
  package static func rename(_ path: String, to newPath: String) throws(SystemError) {
    _ = try systemCall("rename") { Glibc.rename(path, newPath) }
  }

  /// Removes a file (unlink(2)).
  package static func remove(_ path: String) throws(SystemError) {
    _ = try systemCall("unlink") { unlink(path) }
  }

  /// Ends the process at once with a status of sysexits.h, without running exit handlers.
  ///
  /// A program that has started threads must end this way instead of returning from `main`. Its threads are never
  /// joined, and OpenSSL's exit handler would free state that they still use.
  package static func exit(_ status: Int32) -> Never { clinux_exit(status) }

  /// Blocks the calling thread. A task waits through its executor instead.
  package static func sleep(milliseconds: Int) { usleep(UInt32(clamping: milliseconds * 1000)) }

  /// Writes to standard error, ignoring errors and short writes.
  package static func writeError(_ text: String) { write(text, to: STDERR_FILENO) }

  /// Writes to standard output, ignoring errors and short writes.
  package static func writeOutput(_ text: String) { write(text, to: STDOUT_FILENO) }

  private static func write(_ text: String, to number: CInt) {
    let bytes = Array(text.utf8)
    _ = Glibc.write(number, bytes, bytes.count)
  }
}

/// The resource usage of this process, from /proc/self and getrusage(2).
package struct ProcessStatistics: Sendable {
  /// Processor time in user and kernel mode, in seconds.
  package let processorSeconds: Double
  /// The resident set size.
  package let residentBytes: Int
  package let openDescriptorCount: Int

  /// Reads the current usage. A figure that cannot be read is 0.
  package init() {
    var usage = rusage()
    getrusage(CInt(RUSAGE_SELF.rawValue), &usage)
    processorSeconds = Self.seconds(usage.ru_utime) + Self.seconds(usage.ru_stime)
    let statm = (try? File(path: "/proc/self/statm").contents(bytesMax: 256)) ?? []
    let fields = statm.split(separator: UInt8(ascii: " ")).map { Int(String(decoding: $0, as: UTF8.self)) ?? 0 }
    residentBytes = (fields.count > 1 ? fields[1] : 0) * Int(sysconf(Int32(_SC_PAGESIZE)))
    openDescriptorCount = (try? Directory(path: "/proc/self/fd").names().count) ?? 0
  }

  private static func seconds(_ time: timeval) -> Double { Double(time.tv_sec) + Double(time.tv_usec) / 1_000_000 }
}
