import CLinux
import Glibc
import KVCore
import KVHTTP
import Synchronization

/// The part of a file that the disk has been asked for, ahead of a reader that goes from front to back.
///
/// By itself the kernel mostly reads 256 KiB ahead. With several readers, a rotating disk then spends most of its time seeking.
/// Other disks are left to the kernel, whose own reading ahead costs less.
package struct ReadAhead: Sendable {
  /// A rotating disk reads this in the time of five seeks.
  static let windowBytes = 8 << 20
  /// The next window is asked for when the reader is this near to it.
  static let marginBytes = 2 << 20
  /// The kernel cuts each piece of advice down to the device's own limits, which by default are at least this.
  private static let adviceBytes = 128 << 10

  /// No rotating disk reads a window in this time.
  private static let fastWindowTime = Duration.milliseconds(12)

  private var askedTo = 0
  /// When the last window was asked for, if none of it was cached.
  private var coldSince: Instant?

  package init() {}

  /// Starts reading ahead if it is time. `rest` is what the reader still wants. May block on the disk.
  package mutating func advance(in file: borrowing File, to rest: Range<Int>) {
    guard let wanted = window(before: rest), let status = try? file.status() else { return }
    let window = wanted.clamped(to: 0..<status.byteCount)
    guard window.count > Self.adviceBytes, let disk = SeekingDisk.of(file) else { return }
    let now = Instant.now
    if let start = coldSince.take(), now.since(start) < Self.fastWindowTime { disk.noteSpeed(at: now) }
    guard !disk.wasFast(before: now), file.hasAllCached(window) != true else { return }
    if clinux_cached_pages(file.descriptor.number, off_t(window.lowerBound), off_t(window.count)) == 0 {
      coldSince = now
    }
    disk.asking.withLock { _ in
      for offset in stride(from: window.lowerBound, to: window.upperBound, by: Self.adviceBytes) {
        let count = min(Self.adviceBytes, window.upperBound - offset)
        _ = posix_fadvise(file.descriptor.number, off_t(offset), off_t(count), POSIX_FADV_WILLNEED)
      }
    }
  }

  /// What to ask for now; nil if enough is on its way.
  mutating func window(before rest: Range<Int>) -> Range<Int>? {
    guard askedTo < min(rest.upperBound, rest.lowerBound + Self.marginBytes) else { return nil }
    let window = (max(askedTo, rest.lowerBound)..<rest.upperBound).prefix(Self.windowBytes)
    askedTo = window.upperBound
    return window
  }
}

/// A rotating disk of which the kernel reads little ahead.
private final class SeekingDisk: Sendable {
  /// The kernel doubles the setting for a file that is read from front to back.
  private static let enoughKibibytes = ReadAhead.windowBytes / 2 / 1024
  /// Nil for a device that is none.
  private static let known = Mutex<[dev_t: SeekingDisk?]>([:])

  /// Held while a window is asked for. Otherwise the pieces of several readers would reach the disk in turns.
  let asking = Mutex(())

  /// Virtual disks claim to rotate. One that was too fast for that is left alone for a while.
  private let fastUntil = Mutex(Instant(nanoseconds: 0))

  func noteSpeed(at now: Instant) { fastUntil.withLock { $0 = now.advanced(by: .seconds(10)) } }

  func wasFast(before now: Instant) -> Bool { fastUntil.withLock { now < $0 } }

  static func of(_ file: borrowing File) -> SeekingDisk? {
    var status = stat()
    guard fstat(file.descriptor.number, &status) == 0 else { return nil }
    let device = status.st_dev
    return known.withLock { known in
      if let disk = known[device] { return disk }
      let seeks = setting("rotational", of: device) == 1 && setting("read_ahead_kb", of: device) ?? 0 < enoughKibibytes
      let disk = seeks ? SeekingDisk() : nil
      known.updateValue(disk, forKey: device)
      return disk
    }
  }

  /// A partition has the settings of the disk above it.
  private static func setting(_ name: String, of device: dev_t) -> Int? {
    for queue in ["queue", "../queue"] {
      let path = "/sys/dev/block/\(clinux_major(device)):\(clinux_minor(device))/\(queue)/\(name)"
      if let text = try? File(path: path).contents(bytesMax: 32) { return Int(decimalDigits: text.dropLast()) }
    }
    return nil
  }
}
