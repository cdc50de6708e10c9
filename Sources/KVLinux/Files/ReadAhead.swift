import CLinux
import Glibc
import KVCore
import KVHTTP
import Synchronization

/// Prefetches a file in large windows for a sequential reader on a rotating disk.
///
/// The kernel's own read-ahead is usually 256 KiB, with which a rotating disk that serves several readers spends most
/// of its time seeking. Other disks are left to the kernel, whose own read-ahead is cheaper.
package struct ReadAhead: Sendable {
  /// The size of one prefetch. A rotating disk reads this much in the time of five seeks.
  static let windowBytes = 8 << 20
  /// The next window is requested when the reader is within this distance of it.
  static let marginBytes = 2 << 20
  /// The size of one posix_fadvise(2) call. The kernel truncates each call to the device's limits, which by default are
  /// at least this large.
  private static let adviceBytes = 128 << 10

  /// No rotating disk reads a window in this time.
  private static let fastWindowTime = Duration.milliseconds(12)

  private var requestedEnd = 0
  /// When the last window was requested, if none of it was cached at that time.
  private var uncachedWindowRequestedAt: Instant?

  package init() {}

  /// Prefetches the next window if it is due. `rest` is the range that the reader has yet to read. May block on the
  /// disk.
  package mutating func advance(in file: borrowing File, to rest: Range<Int>) {
    guard let wanted = window(before: rest), let status = try? file.status() else { return }
    let window = wanted.clamped(to: 0..<status.byteCount)
    guard window.count > Self.adviceBytes, let disk = RotationalDisk.of(file) else { return }
    let now = Instant.now
    if let start = uncachedWindowRequestedAt.take(), now.since(start) < Self.fastWindowTime { disk.markFast(at: now) }
    guard !disk.wasFast(before: now), file.hasAllCached(window) != true else { return }
    if clinux_cached_pages(file.descriptor.number, off_t(window.lowerBound), off_t(window.count)) == 0 {
      uncachedWindowRequestedAt = now
    }
    disk.prefetchLock.withLock { _ in
      for offset in stride(from: window.lowerBound, to: window.upperBound, by: Self.adviceBytes) {
        let count = min(Self.adviceBytes, window.upperBound - offset)
        _ = posix_fadvise(file.descriptor.number, off_t(offset), off_t(count), POSIX_FADV_WILLNEED)
      }
    }
  }

  /// Returns the next window and records it as requested, or returns nil if enough has been requested already.
  mutating func window(before rest: Range<Int>) -> Range<Int>? {
    guard requestedEnd < min(rest.upperBound, rest.lowerBound + Self.marginBytes) else { return nil }
    let window = (max(requestedEnd, rest.lowerBound)..<rest.upperBound).prefix(Self.windowBytes)
    requestedEnd = window.upperBound
    return window
  }
}

/// The state shared by all readers of one rotating disk whose kernel read-ahead setting is small.
private final class RotationalDisk: Sendable {
  /// A `read_ahead_kb` that needs no extra prefetching. It is half a window, because the kernel doubles the setting for
  /// sequential reads.
  private static let sufficientReadAheadKibibytes = ReadAhead.windowBytes / 2 / 1024
  /// The devices examined so far. The value is nil for a device that needs no prefetching.
  private static let disksByDevice = Mutex<[dev_t: RotationalDisk?]>([:])

  /// Held while a window is being requested, so that the requests of several readers do not interleave on the disk.
  let prefetchLock = Mutex(())

  /// The time until which prefetching is suspended. Virtual disks claim to rotate, so a disk that reads a window faster
  /// than a rotating disk could is left to the kernel for a while.
  private let fastUntil = Mutex(Instant(nanoseconds: 0))

  func markFast(at now: Instant) { fastUntil.withLock { $0 = now.advanced(by: .seconds(10)) } }

  func wasFast(before now: Instant) -> Bool { fastUntil.withLock { now < $0 } }

  static func of(_ file: borrowing File) -> RotationalDisk? {
    var status = stat()
    guard fstat(file.descriptor.number, &status) == 0 else { return nil }
    let device = status.st_dev
    return disksByDevice.withLock { known in
      if let disk = known[device] { return disk }
      let seeks =
        setting("rotational", of: device) == 1
        && setting("read_ahead_kb", of: device) ?? 0 < sufficientReadAheadKibibytes
      let disk = seeks ? RotationalDisk() : nil
      known.updateValue(disk, forKey: device)
      return disk
    }
  }

  /// Reads a queue setting of the device from sysfs. A partition uses the settings of its parent disk.
  private static func setting(_ name: String, of device: dev_t) -> Int? {
    for queue in ["queue", "../queue"] {
      let path = "/sys/dev/block/\(clinux_major(device)):\(clinux_minor(device))/\(queue)/\(name)"
      if let text = try? File(path: path).contents(bytesMax: 32) { return Int(decimalDigits: text.dropLast()) }
    }
    return nil
  }
}
