import KVCore
import KVLinux
import KVReplica
import Synchronization

/// The services of the operating system that a node needs for its disks. The simulation substitutes its own.
package struct DiskSystem: Sendable {
  let mounts: @Sendable () throws -> MountTable
  /// Creates a disk's own threads, in addition to those of the host.
  let threads: @Sendable (Executors) throws -> Executors

  package init(
    mounts: @escaping @Sendable () throws -> MountTable = { try MountTable() },
    threads: @escaping @Sendable (Executors) throws -> Executors = { try $0.forDisk() }
  ) {
    (self.mounts, self.threads) = (mounts, threads)
  }
}

/// A pool of threads for disks. Threads live as long as the process, so those of a departed disk are reused for the
/// next disk.
final class DiskThreads: Sendable {
  /// One disk's use of a set of threads. The threads return to the pool when the loan is released.
  final class Loan: Sendable {
    let executors: Executors
    private let lender: DiskThreads
    private let device: String

    fileprivate init(_ executors: Executors, _ lender: DiskThreads, _ device: String) {
      (self.executors, self.lender, self.device) = (executors, lender, device)
    }

    deinit {
      lender.state.withLock { state in
        if executors.disk.group?.hasBusError != true { state.free.append(executors) }
        state.devices.remove(device)
      }
    }
  }

  /// The error for a disk that does not respond in time.
  struct DiskTimeoutError: Error, CustomStringConvertible {
    var description: String { "it does not answer" }
  }

  /// How long examining a disk may take. A disk that has spun down needs half of this time.
  static let operationTimeout = Duration.seconds(20)

  private let make: @Sendable () throws -> Executors
  private let state = Mutex<(free: [Executors], devices: Set<String>)>(([], []))

  init(_ make: @escaping @Sendable () throws -> Executors) { self.make = make }

  /// Lends threads to a device. Throws while the device already has threads, so that a hanging disk cannot accumulate
  /// them.
  func lend(to device: String) throws -> Loan {
    let executors = try state.withLock { state in
      guard !state.devices.contains(device) else { throw DiskTimeoutError() }
      let executors = try state.free.popLast() ?? make()
      state.devices.insert(device)
      return executors
    }
    return Loan(executors, self, device)
  }

  /// Runs calls that may never return on the device's threads, and waits at most `operationTimeout` for the result.
  func perform<Outcome: Sendable>(on device: String, _ calls: @escaping @Sendable () throws -> Outcome) async -> Result<
    Outcome, any Error
  > {
    let mailbox = Mailbox<Result<Outcome, any Error>>()
    Task(executorPreference: IOExecutor.current) { mailbox.put(await self.wait(on: device, for: calls)) }
    guard case .message(let result) = await mailbox.next(until: .after(Self.operationTimeout)) else {
      return .failure(DiskTimeoutError())
    }
    return result
  }

  private func wait<Outcome: Sendable>(on device: String, for calls: @Sendable () throws -> Outcome) async -> Result<
    Outcome, any Error
  > {
    do {
      let loan = try lend(to: device)
      defer { withExtendedLifetime(loan) {} }
      return .success(try await withTaskExecutorPreference(loan.executors.probe) { try calls() })
    } catch {
      return .failure(error)
    }
  }
}
