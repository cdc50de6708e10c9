import ArgumentParser
import KVCore
import KVLinux

/// The options of commands that work on many values.
struct BulkOptions: ParsableArguments {
  @Option(
    name: .shortAndLong,
    help: ArgumentHelp("How many values to transfer or delete at once, 1 to 256.", valueName: "count"))
  var jobs = 8

  @OptionGroup var retryOptions: RetryOptions

  func validate() throws {
    guard (1...256).contains(jobs) else { throw ValidationError("--jobs must be from 1 to 256") }
  }

  /// The retry policy for a command on a single value.
  var singleValueRetries: Retries { retryOptions.singleValueRetries }

  /// The retry policy for each value of a command on many values.
  var bulkRetries: Retries { Retries(retriesMax: retryOptions.retries ?? Retries.bulkRetriesDefault) }
}

/// The option that sets how often a failed request is retried.
struct RetryOptions: ParsableArguments {
  @Option(
    help: ArgumentHelp(
      """
      How many times to retry if a host is unavailable (default: \(Retries.bulkRetriesDefault) for many values, 0 for one).
      """,
      valueName: "count"))
  var retries: Int?

  func validate() throws {
    guard (0...Retries.limit).contains(retries ?? 0) else {
      throw ValidationError("--retries must be from 0 to \(Retries.limit)")
    }
  }

  /// The retry policy for a command on a single value.
  var singleValueRetries: Retries { Retries(retriesMax: retries ?? 0, reportsFailures: true) }
}

/// A pool of tasks that run jobs concurrently, each over its own connections, while another task plans the jobs.
struct WorkerPool: Sendable {
  private static let progressPeriod = Duration.milliseconds(250)
  private static let queueCapacity = 128

  let nodes: Nodes
  let taskCount: Int
  let report: BulkReport
  let showsProgress: Bool

  /// Runs all jobs that `plan` adds to the queue. A failed job is reported and counted, and the others continue.
  func run<Job: Sendable>(
    _ label: String, plan: @escaping @Sendable (JobQueue<Job>) async throws(CommandError) -> Void,
    work: @escaping @Sendable (Job, ConnectionCache) async throws(CommandError) -> Void
  ) async {
    let (queue, executor) = (JobQueue<Job>(capacity: Self.queueCapacity), IOExecutor.current)
    await withTaskGroup(of: Void.self) { watching in
      if showsProgress { watching.addTask(executorPreference: executor) { await watch(label) } }
      await withTaskGroup(of: Void.self) { group in
        group.addTask(executorPreference: executor) {
          do throws(CommandError) {
            try await plan(queue)
          } catch {
            if queue.hasBegun { report.fail(error) } else { report.end(with: error) }
          }
          queue.finish()
        }
        for _ in 0..<taskCount {
          group.addTask(executorPreference: executor) {
            let connections = ConnectionCache(nodes)
            while let job = await queue.next() {
              do throws(CommandError) { try await work(job, connections) } catch { report.fail(error) }
            }
          }
        }
      }
      watching.cancelAll()
    }
  }

  private func watch(_ label: String) async {
    let progress = ProgressBar(label, isWanted: true)
    defer { progress.end() }
    while await IOExecutor.current.wait(until: .after(Self.progressPeriod)) == .timedOut {
      let counts = report.counts
      let done = counts.total.map { "\(counts.done) of \(Quantity.values($0))" } ?? Quantity.values(counts.done)
      (progress.label, progress.totalBytes) = ("\(label) \(done)", counts.totalBytes)
      progress.addTransferredBytes(counts.bytes - progress.doneBytes)
    }
  }
}
