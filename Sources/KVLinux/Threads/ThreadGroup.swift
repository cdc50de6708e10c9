import CLinux

/// The threads of one disk among many. They differ from others in two ways:
///
/// - If a page of a mapped file cannot be read, the thread stands still as if the disk hung. Otherwise SIGBUS would end the process,
///   with all other disks.
/// - They give their `ThreadBuffer` back while they have nothing to do, since they are hundreds.
package final class ThreadGroup: Sendable {
  /// After so long without work.
  static let bufferMilliseconds: CInt = 10_000

  /// Sharing the pointer is safe: it is never freed, as threads live as long as the process, and leads only to an atomic flag.
  private nonisolated(unsafe) let flag = clinux_bus_flag_create()

  package init() {}

  /// Whether one of them stands still for good.
  package var hasBusError: Bool { clinux_bus_flag_is_raised(flag) }

  func addCurrentThread() { clinux_bus_flag_adopt(flag) }
}

extension Process {
  /// Gives the memory back to the kernel that was freed amid memory in use.
  package static func trimHeap() { clinux_trim_heap() }

  /// Allows one heap for each processor, not eight: each keeps what was freed in it. To be called before threads are started.
  package static func limitHeaps() { clinux_limit_heaps(CInt(max(2, processorCount))) }
}
