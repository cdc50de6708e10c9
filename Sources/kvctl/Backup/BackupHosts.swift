import KVCore
import KVHTTP
import KVLinux
import KVStore
import Synchronization

/// Runs the steps of a backup or restore on all participating hosts concurrently: directly on this host, and through
/// ssh on the others.
final class BackupHosts: Sendable {
  private static let concurrentMax = 16

  /// The results that the hosts have reported so far.
  struct Findings: Sendable {
    /// The backups that the hosts would restore, by host.
    var chosen: [String: BackupName] = [:]
    var held: Set<BackupName> = []
    var depleted: Set<BackupName> = []
    /// The hosts whose target shares a file system with their values.
    var uncounted: Set<String> = []
  }

  /// The mutable state that the concurrent steps share.
  private struct State {
    let bar: ProgressBar
    var progress: [String: (doneBytes: Int, totalBytes: Int)] = [:]
    var findings = Findings()
    var concurrentMax = BackupHosts.concurrentMax
  }

  private let directory: HostDirectory
  /// The step for this host, from which the steps for the other hosts are derived.
  private let template: BackupStep
  private let others: [Peer]
  private let shell: RemoteShell?
  private let state: Mutex<State>

  /// If `shell` is nil, only this host takes part.
  init(_ directory: HostDirectory, _ template: BackupStep, peers: [Peer], shell: RemoteShell?, showsProgress: Bool) {
    (self.directory, self.template, self.shell) = (directory, template, shell)
    others = shell == nil ? [] : peers.filter { $0.name != template.host }
    state = Mutex(State(bar: ProgressBar("copying", isWanted: showsProgress)))
  }

  var count: Int { others.count + 1 }

  var findings: Findings { state.withLock { $0.findings } }

  /// Logs in to one host at a time, so that prompts do not share the terminal. If ssh prompts at every login, for
  /// example for a password, the steps also run on one host at a time.
  func logIn() throws(CommandError) {
    guard let shell, Terminal.hasControllingTerminal else { return }
    for peer in others {
      do throws(CommandError) {
        if try !shell.logIn(at: peer) { state.withLock { $0.concurrentMax = 1 } }
      } catch {
        throw CommandError(error.status, "\(peer.name): \(error.message)", cause: error.cause)
      }
    }
  }

  /// Runs a step on all hosts, and returns or throws only after it has ended on all of them. `adjust` sets the
  /// parameters that are specific to this step.
  func run(_ kind: BackupStep.Kind, adjust: @escaping @Sendable (inout BackupStep) -> Void = { _ in })
    throws(CommandError)
  {
    defer { state.withLock { $0.bar.end() } }
    let (hosts, concurrent) = ([nil] + others as [Peer?], min(count, state.withLock { $0.concurrentMax }))
    try Runtime.run(threadCount: concurrent + 1) { () async throws(CommandError) in
      let errors = await hosts.concurrentMap(atOnce: concurrent, on: IOExecutor.current) { peer -> CommandError? in
        do throws(CommandError) { try self.run(kind, on: peer, adjust: adjust) } catch { return error }
        return nil
      }
      try HostStores.fail(with: errors.compactMap(\.self))
    }
  }

  /// Runs a step on `peer`, or on this host if `peer` is nil.
  func run(_ kind: BackupStep.Kind, on peer: Peer?, adjust: (inout BackupStep) -> Void = { _ in }) throws(CommandError)
  {
    let host = peer?.name ?? template.host
    var step = template
    (step.kind, step.host, step.name) = (kind, host, findings.chosen[host] ?? template.name)
    adjust(&step)
    do throws(CommandError) {
      guard let peer, let shell else { return try step.run(in: directory) { self.show($0, of: host) } }
      var isDone = false
      _ = try shell.run(BackupStepCommand._commandName, at: peer, input: step.bytes) { _ in
        isDone
      } start: { command, input throws(SystemError) in
        try ChildProcess(running: command, input: input, silenceMax: ExternalProgram.outputTimeout) { line in
          guard let report = BackupStep.Report(line: line) else { return }
          if case .done = report { isDone = true }
          show(report, of: host)
        }
      }
    } catch {
      throw CommandError(error.status, "\(host): \(error.message)", cause: error.cause)
    }
  }

  private func show(_ report: BackupStep.Report, of host: String) {
    state.withLock { state in
      switch report {
      case .text(let text):
        state.bar.end()
        Process.writeOutput("\(host): \(PrintableText.escape(Array(text.utf8)))\n")
      case .progress(let doneBytes, let totalBytes):
        state.progress[host] = (doneBytes, totalBytes)
        state.bar.totalBytes = state.progress.values.reduce(0) { $0 + $1.totalBytes }
        state.bar.addTransferredBytes(state.progress.values.reduce(0) { $0 + $1.doneBytes } - state.bar.doneBytes)
      case .chosen(let name): state.findings.chosen[host] = name
      case .held(let name): state.findings.held.insert(name)
      case .depleted(let name): state.findings.depleted.insert(name)
      case .uncounted: state.findings.uncounted.insert(host)
      case .done: break
      }
    }
  }
}

extension BackupManifest {
  /// Returns the host's progress when all earlier stores and `byteCount` bytes of `store` have been copied.
  func progress(_ byteCount: Int, of store: Store) -> BackupStep.Report {
    let before = stores.prefix { $0.number != store.number }.reduce(0) { $0 + $1.tally.byteCount }
    return .progress(
      doneBytes: before + min(byteCount, store.tally.byteCount),
      totalBytes: stores.reduce(0) { $0 + $1.tally.byteCount })
  }
}
