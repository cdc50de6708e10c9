import KVLinux
import Synchronization

/// The threads on which a store's calls may block on the disk.
package struct StoreThreads: Sendable {
  let disk: IOExecutor
  /// The threads that receive large request bodies.
  let receiveLanes: Lanes
  /// The threads for syncs, which can take long on a busy disk.
  let sync: IOExecutor

  package init(disk: IOExecutor, receiveLanes: Lanes, sync: IOExecutor) {
    (self.disk, self.receiveLanes, self.sync) = (disk, receiveLanes, sync)
  }

  var isCurrent: Bool { disk.isCurrent || receiveLanes.isCurrent }
}

/// The store chooses its own threads: the methods that requests call are `async`, and switch to the store's threads
/// themselves.
///
/// A transfer alternates between a socket and a file, and would switch threads for each piece. It therefore runs
/// entirely inside `runIncomingTransfer` or `runOutgoingTransfer`, where it may open, stage and commit files. The
/// store's periodic maintenance is started on `StoreThreads.disk`.
extension Store {
  /// Where the bytes of a file come from.
  package enum Origin: Sendable {
    /// A request's body, with its length if that is known.
    case body(byteCount: Int?)
    /// Other files, or other nodes from which this node fetches the bytes.
    case cluster
  }

  /// Runs a transfer into a new file, from staging it to its commit.
  package func runIncomingTransfer<Outcome, Failure>(
    from origin: Origin, _ transfer: () async throws(Failure) -> Outcome
  ) async throws(Failure) -> Outcome {
    // Keep a large body on one thread. In the shared pool, each piece could resume on a different thread.
    guard case .body(let byteCount) = origin, Lanes.isLargeTransfer(byteCount), let threads else {
      return try await threads.perform(transfer)
    }
    return try await threads.receiveLanes.run(transfer)
  }

  /// Runs a transfer out of an open file on the disk threads, and closes the file there. The last close of a deleted
  /// file blocks until its space is freed.
  package func runOutgoingTransfer<Opened: ~Copyable & Sendable, Outcome, Failure>(
    _ file: Handoff<Opened>, _ transfer: (consuming Opened) async throws(Failure) -> Outcome
  ) async throws(Failure) -> Outcome {
    try await threads.perform { () async throws(Failure) in try await transfer(file.take()) }
  }

  /// Closes a file that is no longer needed, on the disk threads.
  package func close<Opened: ~Copyable & Sendable>(_ file: Handoff<Opened>) async {
    await threads.perform { _ = file.take() }
  }

  /// Runs a change of the file `layout`, together with its consequences for the values, on the disk threads. Such
  /// changes run one at a time.
  package func changingLayout<Outcome>(_ change: () -> Outcome) async -> Outcome {
    await threads.perform {
      var outcome: Outcome?
      layoutFileLock.withLock { _ in outcome = change() }
      guard let outcome else { preconditionFailure("the change has run") }
      return outcome
    }
  }
}

extension StoreThreads? {
  /// Runs work that may block on the disk. A caller that is on one of the store's threads stays there.
  func perform<Outcome, Failure>(_ work: () async throws(Failure) -> Outcome) async throws(Failure) -> Outcome {
    guard let threads = self, !threads.isCurrent else { return try await work() }
    return try await withTaskExecutorPreference(threads.disk, operation: work)
  }
}
