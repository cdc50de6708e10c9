import KVCore
import KVDialect
import KVHTTP
import KVLinux
import Synchronization

/// One pass of `kvctl undo` or `undelete`, which plans each key and then changes it or only shows the change.
///
/// No state is kept between runs, and only the plan is kept between passes. A key that already matches the goal is left
/// unchanged, so repeating the command continues an interrupted run.
final class UndoWork: Sendable {
  /// The settings shared by all passes of one command.
  struct Context: Sendable {
    /// The first word of messages.
    let label: String
    let goal: UndoGoal
    let rules: PrefixRules
    let requests: [VersionListRequest]
    let nodes: Nodes
    let retries: Retries
    let taskCount: Int
    let showsProgress: Bool
    private let begunAt = Instant.now

    /// The cluster's current time, extrapolated from the time at which the rules were read.
    var now: Moment { rules.now.earlier(bySeconds: -Int(Instant.now.since(begunAt).components.seconds)) }
  }

  let report: BulkReport
  private let context: Context
  private let isDryRun: Bool
  /// Whether this pass records its plan, so that the user can confirm it.
  private let remembersPlan: Bool
  /// The fingerprints of the steps that the user has confirmed, or nil if no confirmation was required.
  private let confirmedStepFingerprints: Set<Int>?
  private let linesLeft: Atomic<Int>
  private let plannedStepFingerprints = Mutex<Set<Int>>([])
  private let hasListed = Atomic(false)

  init(
    _ order: Context, isDryRun: Bool, remembersPlan: Bool = false, confirming plan: UndoWork? = nil,
    linesMax: Int = .max
  ) {
    (self.context, self.isDryRun, confirmedStepFingerprints) = (
      order, isDryRun, plan?.plannedStepFingerprints.withLock { $0 }
    )
    self.remembersPlan = remembersPlan
    report = BulkReport(isDryRun: isDryRun)
    linesLeft = Atomic(linesMax)
  }

  /// Whether no version was listed.
  var isEmpty: Bool { !hasListed.load(ordering: .relaxed) }

  func run() async {
    // One task keeps the lines of a plan in order.
    let crew = WorkerPool(
      nodes: context.nodes, taskCount: isDryRun ? 1 : context.taskCount, report: report,
      showsProgress: context.showsProgress && !Terminal.isStandardOutput)
    await crew.run(
      context.label, plan: { (queue) async throws(CommandError) in try await self.plan(queue) },
      work: { (step, connections) async throws(CommandError) in try await self.apply(step, connections) })
  }

  private var shouldStop: Bool { report.isStopped || report.hasEnded }

  private func plan(_ queue: JobQueue<UndoStep>) async throws(CommandError) {
    let listing = VersionListing(context.requests, context.nodes, retries: context.retries)
    var plan = UndoPlan(context.goal, context.rules)
    while !shouldStop {
      let versions = try await listing.next()
      if versions?.isEmpty == false { hasListed.store(true, ordering: .relaxed) }
      for step in plan.add(versions, now: context.now) where step.action != .none { await queue.add(step) }
      if versions == nil { return }
    }
  }

  private func apply(_ step: UndoStep, _ connections: ConnectionCache) async throws(CommandError) {
    guard !shouldStop else { return }
    if try await isGoalReached(step, connections) { return report.add(.unchanged) }
    switch step.action {
    case .none, .staysDeleted: break
    case .overwritten: report.recordSkipped("\(step.key)", "another client has written it since")
    case .impossible(let obstacle): throw failure(obstacle, step)
    case .restore(let version):
      let head = VersionRequest.restore(ValueRequest(.put, step.key), version.name).head
      try await change(step, head, .restored, "restore \(step.key) from \(version.time)", connections)
    case .delete:
      let head = HTTPRequestHead(method: "DELETE", target: HTTPTarget(key: step.key.bytes))
      try await change(step, head, .deleted, "delete \(step.key)", connections)
    }
  }

  private func change(
    _ step: UndoStep, _ head: HTTPRequestHead, _ outcome: BulkReport.Outcome, _ line: String,
    _ connections: ConnectionCache
  ) async throws(CommandError) {
    let raced = CommandError(.preconditionFailed, "\(context.label) \(step.key): it was written meanwhile, and stays")
    if confirmedStepFingerprints?.contains(step.fingerprint) == false { throw raced }
    if remembersPlan { plannedStepFingerprints.withLock { _ = $0.insert(step.fingerprint) } }
    if !isDryRun, try await !send(head, onConditionOf: step, connections) {
      // An attempt whose response was lost may have made the change.
      guard let again = try await replanned(step.key), try await isGoalReached(again, connections) else { throw raced }
    }
    report.add(outcome)
    if linesLeft.subtract(1, ordering: .relaxed).newValue >= 0 { Process.writeOutput("\(line)\n") }
  }

  /// Sends a conditional change. Returns false if the key's current version is no longer the one that the step was
  /// planned for.
  private func send(_ head: HTTPRequestHead, onConditionOf step: UndoStep, _ connections: ConnectionCache)
    async throws(CommandError) -> Bool
  {
    var head = head
    if head.method == "PUT" { head.fields.append("Content-Length", "0") }
    switch (step.current?.name, step.current?.entityTag) {
    case (nil, _): head.fields.append("If-None-Match", "*")
    case (.number(let number)?, _): head.fields.append(VersioningOptions.expectedField, number.description)
    case (.null?, let entityTag?): head.fields.append("If-Match", entityTag.field)
    case (.null?, nil):
      throw CommandError(
        .failure, "\(context.label) \(step.key): its value has neither an id nor a checksum, and stays")
    }
    return try await sendRequest(about: step.key, connections) { [head] (connection) async throws(CommandError) in
      let answer = try await connection.sendRequest(head)
      guard (200...299).contains(answer.status) || answer.status == 412 else {
        throw try await connection.failure(answer, method: head.method)
      }
      _ = try await connection.receiveText(answer, method: head.method, bytesMax: PeerProtocol.errorTextBytesMax)
      return answer.status != 412
    }
  }

  private func replanned(_ key: Key) async throws(CommandError) -> UndoStep? {
    let listing = VersionListing([VersionListRequest(of: key)], context.nodes, retries: context.retries)
    var planner = UndoPlanner(key, context.goal, context.rules)
    while let versions = try await listing.next() { for version in versions { planner.add(version, now: context.now) } }
    return planner.step.action == .none ? nil : planner.step
  }

  /// Returns whether the key already matches the goal. The headers are compared too, because the same bytes may have
  /// been stored with different headers, which listings do not show.
  private func isGoalReached(_ step: UndoStep, _ connections: ConnectionCache) async throws(CommandError) -> Bool {
    switch step.action {
    case .staysDeleted: return true
    case .restore(let version), .overwritten(let version?):
      guard let current = step.current, !current.isDamaged, current.hasSameTagSizeAndType(version),
        let fields = try await fields(of: version, connections)
      else { return false }
      return try await self.fields(of: current, connections) == fields
    default: return false
    }
  }

  /// Returns the header fields stored with a version, or nil if the version no longer exists.
  private func fields(of version: KeyVersion, _ connections: ConnectionCache) async throws(CommandError) -> ValueFields?
  {
    try await sendRequest(about: version.key, connections) { (connection) async throws(CommandError) -> ValueFields? in
      let answer = try await connection.sendRequest(.readRequest(.head, version.key, version.name))
      if answer.status == 404 { return nil }
      guard answer.status == 200 else { throw try await connection.failure(answer, method: "HEAD") }
      return try? ValueFields(answer.fields)
    }
  }

  private func sendRequest<Answer>(
    about key: Key, _ connections: ConnectionCache, _ client: (NodeConnection) async throws(CommandError) -> Answer
  ) async throws(CommandError) -> Answer {
    try await context.retries.run { () async throws(CommandError) -> Answer in
      try await connections.withConnection(
        context.nodes.candidates(for: key), subject: "\(context.label) \(key)", client)
    }
  }

  private func failure(_ obstacle: UndoStep.Obstacle, _ step: UndoStep) -> CommandError {
    let needed =
      switch context.goal {
      case .state(let time): "what it had at \(time)"
      case .before: "what it had before that access key wrote it"
      case .undeleted: "its last value"
      }
    let reason =
      switch obstacle {
      case .missing: "\(needed) has expired, was removed or was never kept (kvctl versions KEY)"
      case .unkept: "no rule would keep its current value (kvctl rule set PREFIX --keep TIME)"
      case .misdated: "a wrong clock has dated one of its versions, so choose the version yourself (kvctl versions KEY)"
      case .undecided: "too few of its hosts answer (kvctl status)"
      }
    return CommandError(
      obstacle == .undecided ? .unreachable : .failure, "\(context.label) \(step.key): left as it is: \(reason)")
  }
}

extension UndoStep {
  /// An eight-byte hash that identifies the key and its current version.
  fileprivate var fingerprint: Int {
    var hasher = Hasher()
    hasher.combine(key)
    hasher.combine(current?.name)
    hasher.combine(current?.time.milliseconds)
    return hasher.finalize()
  }
}
