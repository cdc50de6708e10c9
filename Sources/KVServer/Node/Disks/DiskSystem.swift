import KVCore
import KVLinux
import KVReplica
import Synchronization

/// What a node needs of the machine for its disks. A simulation stands in for it.
package struct DiskSystem: Sendable {
  let mounts: @Sendable () throws -> MountTable
  /// Gives a disk its own threads, beside those of the host.
  let threads: @Sendable (Executors) throws -> Executors

  package init(
    mounts: @escaping @Sendable () throws -> MountTable = { try MountTable() },
    threads: @escaping @Sendable (Executors) throws -> Executors = { try $0.forDisk() }
  ) {
    (self.mounts, self.threads) = (mounts, threads)
  }
}

/// Threads for disks. They live as long as the process, so those of a disk that has gone are kept for the next.
final class DiskThreads: Sendable {
  /// The threads of one disk, until this is let go of.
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

  struct Hanging: Error, CustomStringConvertible {
    var description: String { "it does not answer" }
  }

  /// How long a look at a disk may take. One that has spun down needs half of that.
  static let patience = Duration.seconds(20)

  private let make: @Sendable () throws -> Executors
  private let state = Mutex<(free: [Executors], devices: Set<String>)>(([], []))

  init(_ make: @escaping @Sendable () throws -> Executors) { self.make = make }

  /// Fails while the device has threads already, so one that hangs does not take more and more.
  func lend(to device: String) throws -> Loan {
    let executors = try state.withLock { state in
      guard !state.devices.contains(device) else { throw Hanging() }
      let executors = try state.free.popLast() ?? make()
      state.devices.insert(device)
      return executors
    }
    return Loan(executors, self, device)
  }

  /// Makes calls that may never return, and waits for them only so long.
  func perform<Outcome: Sendable>(on device: String, _ calls: @escaping @Sendable () throws -> Outcome) async -> Result<
    Outcome, any Error
  > {
    let mailbox = Mailbox<Result<Outcome, any Error>>()
    Task(executorPreference: IOExecutor.current) { mailbox.put(await self.wait(on: device, for: calls)) }
    guard case .message(let result) = await mailbox.next(until: .after(Self.patience)) else {
      return .failure(Hanging())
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
