import KVCore
import KVLinux

/// One run of `kvctl follow`, which plans all buckets, asks for confirmation once, and then processes the buckets in
/// turn. A bucket that fails does not hold up the others.
struct ImportRun: Sendable {
  let nodes: Nodes
  let asksForConfirmation: Bool
  let isDryRun: Bool
  let verifies: Bool
  /// The setup of the followers, or nil for a one-time import.
  let site: SiteSetup?

  func run(_ orders: [ImportContext]) async throws(CommandError) {
    guard !orders.isEmpty else { throw CommandError(.failure, "FOLLOW: the source shows no bucket to this access key") }
    var (plans, statuses) = ([BucketPlan](), [ExitStatus]())
    func note(_ error: CommandError) throws(CommandError) {
      guard orders.count > 1 else { throw error }
      for line in error.message.split(separator: "\n") { Process.writeError("kvctl: \(line)\n") }
      statuses.append(error.status)
    }
    var siteOptions = site?.options
    siteOptions?.prefixes = Set(orders.map(\.prefix))
    for order in orders {
      do throws(CommandError) {
        let plan = try await BucketPlan(order, siteOptions)
        try StandardOutput().write(plan.text)
        plans.append(plan)
      } catch { try note(error) }
    }
    try Self.checkQuotas(for: plans)
    try await checkFreeSpace(for: plans.reduce(into: ImportTally.Amount()) { $0.add($1.survey.copied) }.byteCount)
    // If any bucket takes time, the surveys of the others are too old to count as their comparisons.
    let works = verifies || plans.contains(where: \.hasWork)
    if works, !isDryRun {
      let notice =
        site == nil
        ? "other clients cannot write there until the import has ended; after a break, run it again"
        : "other clients cannot write there until kvctl unfollow"
      try Confirmation.announce(notice, asks: asksForConfirmation, "Go on?", orElse: "nothing was changed")
    }
    for plan in plans where !isDryRun {
      do throws(CommandError) { try await execute(plan, works: works) } catch { try note(error) }
    }
    guard let first = statuses.first else { return }
    let message = "FOLLOW: not all is there in \(statuses.count) of \(Counted(orders.count, "bucket"))"
    throw CommandError(statuses.allSatisfy { $0 == first } ? first : .failure, message)
  }

  private func execute(_ plan: BucketPlan, works: Bool) async throws(CommandError) {
    if let site { return try await site.install(plan) }
    if !works { try await ApplicationCheck(context: plan.context).run() }
    var work = BucketImport(plan)
    try Self.reportResult(works ? try await work.run(verifies: verifies) : plan.survey, plan.context)
  }

  /// Prints the result of an import, or throws if some keys could not be imported.
  private static func reportResult(_ comparison: ImportTally, _ order: ImportContext) throws(CommandError) {
    guard comparison.skippedKeyCount > 0 else {
      return try StandardOutput().write("\(order.name): all is there: \(comparison.sourceText)\n")
    }
    let count = Counted(comparison.skippedKeyCount, "key")
    let result = "\(order.name): all is there but \(count), named above; clients can write there"
    let isAccepted = order.acceptsMissingKeys || comparison.unimportableKeyCount == 0
    guard isAccepted else { throw CommandError(.failure, "\(result); --accept-missing accepts such keys as missing") }
    guard comparison.locallyWrittenKeyCount == 0 else { throw CommandError(.preconditionFailed, result) }
    try StandardOutput().write("\(result)\n")
  }

  /// Warns if the import may exceed a quota. This is not an error, because a copy may replace a value and so need no
  /// additional space.
  private static func checkQuotas(for plans: [BucketPlan]) throws(CommandError) {
    var forecast = QuotaForecast(plans.last?.context.rules?.quotaUsages ?? [])
    for plan in plans where plan.survey.copied.valueCount > 0 {
      let copied = plan.survey.copied
      forecast.add(Charge(key: plan.context.prefix, bytes: max(copied.byteCount, copied.valueCount * Charge.bytesMin)))
    }
    if let shortage = forecast.exceededQuotaMessage { try StandardOutput().write("warning: \(shortage)\n") }
  }

  private func checkFreeSpace(for byteCount: Int) async throws(CommandError) {
    guard byteCount > 0 else { return }
    let report = await ClusterStatusClient(nodes: nodes).report()
    guard let roomBytes = report.freeBytesForValues else {
      return try StandardOutput().write("whether it fits is not known: no host shows its status to this access key\n")
    }
    let absent = report.entries.filter { $0.status == nil }.map(\.name)
    if !absent.isEmpty {
      try StandardOutput().write("warning: following begins only while all hosts are up: start \(absent.listed)\n")
    }
    let figures =
      "\(Quantity.bytes(byteCount)) are to be copied, and the cluster has free space for \(Quantity.bytes(roomBytes))"
    guard byteCount <= roomBytes else {
      throw CommandError(.failure, "FOLLOW: \(figures); add disks, or import a part by its prefix; nothing was changed")
    }
    try StandardOutput().write("it fits: \(figures)\n")
  }
}
