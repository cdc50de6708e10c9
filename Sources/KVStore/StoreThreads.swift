import KVLinux
import Synchronization

/// The threads on which a store's calls may block on the disk.
package struct StoreThreads: Sendable {
  let disk: IOExecutor
  /// For large values that clients send.
  let arrivals: Lanes
  /// For syncs, which a busy disk holds up for long.
  let sync: IOExecutor

  package init(disk: IOExecutor, arrivals: Lanes, sync: IOExecutor) {
    (self.disk, self.arrivals, self.sync) = (disk, arrivals, sync)
  }

  var isCurrent: Bool { disk.isCurrent || arrivals.isCurrent }
}

/// The store chooses its threads: what requests ask of it is `async`, and changes to them by itself.
///
/// A transfer alternates between a socket and a file, and would change threads for each piece. So it runs as a whole inside
/// `receiving` or `using`, where it may open, stage and commit files. The store's periodic upkeep is started on `disk`.
extension Store {
  /// Where the bytes of a file come from.
  package enum Origin: Sendable {
    /// A request's body, with its length if that is known.
    case body(byteCount: Int?)
    /// Other files, or other nodes that this one asks.
    case cluster
  }

  /// Runs a transfer into a new file, from staging it to its commit.
  package func receiving<Outcome, Failure>(
    from origin: Origin, _ transfer: () async throws(Failure) -> Outcome
  ) async throws(Failure) -> Outcome {
    // A large body stays on one thread: among others that wait with it, each piece would go on with another.
    guard case .body(let byteCount) = origin, Lanes.isForLarge(byteCount), let threads else {
      return try await threads.perform(transfer)
    }
    return try await threads.arrivals.run(transfer)
  }

  /// Runs a transfer out of an open file, and closes it: the last to close one that was deleted waits until its space is free.
  package func using<Opened: ~Copyable & Sendable, Outcome, Failure>(
    _ file: Handoff<Opened>, _ transfer: (consuming Opened) async throws(Failure) -> Outcome
  ) async throws(Failure) -> Outcome {
    try await threads.perform { () async throws(Failure) in try await transfer(file.take()) }
  }

  /// Closes a file that is not wanted after all.
  package func close<Opened: ~Copyable & Sendable>(_ file: Handoff<Opened>) async {
    await threads.perform { _ = file.take() }
  }

  /// Runs a change of the file `layout`, and of what follows from it for the values. One at a time.
  package func changingLayout<Outcome>(_ change: () -> Outcome) async -> Outcome {
    await threads.perform {
      var outcome: Outcome?
      layoutChanges.withLock { _ in outcome = change() }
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
