import Glibc
import Synchronization

/// The part of a file that the disk has been asked for, ahead of a reader that goes from front to back.
///
/// By itself the kernel mostly reads 256 KiB ahead. With several readers, a rotating disk then spends most of its time seeking.
package struct ReadAhead: Sendable {
  /// A rotating disk reads this in the time of five seeks.
  static let windowBytes = 8 << 20
  /// The next window is asked for when the reader is this near to it.
  static let marginBytes = 2 << 20
  /// The kernel cuts each piece of advice down to the device's own limits, which by default are at least this.
  private static let adviceBytes = 128 << 10

  /// Held while a window is asked for. Otherwise the pieces of several readers would reach the disk in turns.
  private static let asking = Mutex(())

  private var askedTo = 0

  package init() {}

  /// Starts reading ahead if it is time. `rest` is what the reader still wants. May block on the disk.
  package mutating func advance(in file: borrowing File, to rest: Range<Int>) {
    guard let wanted = window(before: rest), let status = try? file.status() else { return }
    let window = wanted.clamped(to: 0..<status.byteCount)
    guard window.count > Self.adviceBytes, file.hasAllCached(window) != true else { return }
    Self.asking.withLock { _ in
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
