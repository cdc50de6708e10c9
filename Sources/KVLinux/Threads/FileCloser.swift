import KVCore
import Synchronization

/// Closes files on a thread of its own. The thread that is the last to close a file that has lost its name frees its space, which takes
/// a tenth of a second where that is large and the machine busy, and no client need wait for it.
package final class FileCloser: Sendable {
  /// How many wait at most: until they are closed, their space is not free.
  private static let filesMax = 4

  private let waiting = Mutex<[Handoff<File>]>([])
  /// Held while a file is being closed.
  private let closing = Mutex(())
  private let arrived = Semaphore()
  private let end: @Sendable (consuming File) -> Void

  /// A thread that does that with each file; what is done with one is over when it is closed.
  package init(_ end: @escaping @Sendable (consuming File) -> Void = { _ in }) throws(SystemError) {
    self.end = end
    try Thread.start(named: "close") { [self] in
      while true {
        arrived.wait()
        _ = closeNext()
      }
    }
  }

  /// Has the file closed soon; or closes it now, where too many wait.
  package func close(_ file: Handoff<File>) {
    let isTaken = waiting.withLock { waiting in
      guard waiting.count < Self.filesMax else { return false }
      waiting.append(file)
      return true
    }
    if isTaken { arrived.signal() } else { end(file.take()) }
  }

  /// Returns once all that wait now are closed.
  package func finish() {
    for _ in 0...Self.filesMax where !closeNext() { return }
  }

  private func closeNext() -> Bool {
    closing.withLock { _ in
      guard let next = waiting.withLock({ $0.isEmpty ? nil : $0.removeFirst() }) else { return false }
      end(next.take())
      return true
    }
  }
}
