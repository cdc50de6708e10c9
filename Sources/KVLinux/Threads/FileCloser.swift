import KVCore
import Synchronization

/// Closes files on a dedicated thread, so that no client waits for it. The last close of an unlinked file frees its
/// space, which takes a tenth of a second for a large file on a busy machine.
package final class FileCloser: Sendable {
  /// The maximum number of queued files. It is small because their space is not freed until they are closed.
  private static let filesMax = 4

  private let queuedFiles = Mutex<[Handoff<File>]>([])
  /// Held while a file is being closed.
  private let closeLock = Mutex(())
  private let fileQueuedSignal = Semaphore()
  private let closeFile: @Sendable (consuming File) -> Void

  /// Starts the thread. It passes each file to `end`, which consumes and thereby closes it.
  package init(_ end: @escaping @Sendable (consuming File) -> Void = { _ in }) throws(SystemError) {
    self.closeFile = end
    try Thread.start(named: "close") { [self] in
      while true {
        fileQueuedSignal.wait()
        _ = closeNext()
      }
    }
  }

  /// Queues the file for closing, or closes it on the calling thread if the queue is full.
  package func close(_ file: Handoff<File>) {
    let isTaken = queuedFiles.withLock { waiting in
      guard waiting.count < Self.filesMax else { return false }
      waiting.append(file)
      return true
    }
    if isTaken { fileQueuedSignal.signal() } else { closeFile(file.take()) }
  }

  /// Returns once all files that are currently queued have been closed.
  package func finish() {
    for _ in 0...Self.filesMax where !closeNext() { return }
  }

  private func closeNext() -> Bool {
    closeLock.withLock { _ in
      guard let next = queuedFiles.withLock({ $0.isEmpty ? nil : $0.removeFirst() }) else { return false }
      closeFile(next.take())
      return true
    }
  }
}
