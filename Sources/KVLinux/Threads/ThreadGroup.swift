import CLinux
import KVCore

/// The threads of one disk on a host with several disks. They differ from other threads in two ways:
///
/// - If a page of a mapped file cannot be read, the thread blocks forever, as if the disk had hung. Otherwise SIGBUS
///   would kill the process, and all other disks with it.
/// - They free their `ThreadBuffer` while idle, because there are hundreds of them.
package final class ThreadGroup: Sendable {
  /// The idle time after which a thread frees its buffer.
  static let bufferIdleMilliseconds: CInt = 10_000

  /// Sharing the pointer is safe: it points only to an atomic flag, and is never freed because the threads live as long
  /// as the process.
  private nonisolated(unsafe) let flag = clinux_bus_flag_create()

  package init() {}

  /// Whether one of the threads has received SIGBUS and is permanently blocked.
  package var hasBusError: Bool { clinux_bus_flag_is_raised(flag) }

  func addCurrentThread() { clinux_bus_flag_adopt(flag) }
}

extension Process {
  /// Returns free heap pages to the kernel, including those between live allocations.
  package static func trimHeap() { clinux_trim_heap() }

  /// Configures malloc for a node. Call it before starting threads.
  ///
  /// - There is one arena per processor instead of eight, because each arena retains its freed memory.
  /// - An arena retains enough for an upload's window. Otherwise each upload would fault in the same pages again.
  /// - A `ThreadBuffer` is still mapped separately, so that freeing it returns its pages.
  package static func configureHeaps() {
    clinux_configure_heaps(
      CInt(max(2, processorCount)), CInt(2 * Geometry.uploadWindowBytes), CInt(ThreadBuffer.byteCount))
  }
}
