import KVCore
import KVLinux

/// One run of `kvctl follow --once`: the plans of all buckets, one question, and then one bucket after the other. A bucket that fails
/// does not hold up the others.
struct ImportRun: Sendable {
  let nodes: Nodes
  let asks: Bool
  let isDryRun: Bool
  let verifies: Bool

  func run(_ orders: [ImportOrder]) async throws(CommandError) {
    guard !orders.isEmpty else { throw CommandError(.failure, "FOLLOW: the source shows no bucket to this access key") }
    var (imports, statuses) = ([BucketImport](), [ExitStatus]())
    func note(_ error: CommandError) throws(CommandError) {
      guard orders.count > 1 else { throw error }
      for line in error.message.split(separator: "\n") { Process.writeError("kvctl: \(line)\n") }
      statuses.append(error.status)
    }
    for order in orders {
      do throws(CommandError) {
        let bucket = try await BucketImport(surveying: order)
        try StandardOutput().write(bucket.plan)
        imports.append(bucket)
      } catch { try note(error) }
    }
    try await checkRoom(for: imports.reduce(into: ImportTally.Amount()) { $0.add($1.survey.copied) }.byteCount)
    if asks, !isDryRun, verifies || imports.contains(where: \.hasWork) {
      try Confirmation.ask(
        "Other clients cannot write there until the import has ended. Go on?", orElse: "nothing was changed")
    }
    for bucket in imports where !isDryRun {
      do throws(CommandError) { try await bucket.run(verifies: verifies) } catch { try note(error) }
    }
    guard let first = statuses.first else { return }
    let message = "FOLLOW: not all is there in \(statuses.count) of \(Counted(orders.count, "bucket"))"
    throw CommandError(statuses.allSatisfy { $0 == first } ? first : .failure, message)
  }

  private func checkRoom(for byteCount: Int) async throws(CommandError) {
    guard byteCount > 0 else { return }
    guard let roomBytes = await ClusterQuestion(nodes: nodes).report().roomBytes else {
      return try StandardOutput().write("whether it fits is not known: no host shows its status to this access key\n")
    }
    let figures =
      "\(Quantity.bytes(byteCount)) are to be copied, and the cluster has room for \(Quantity.bytes(roomBytes))"
    guard byteCount <= roomBytes else {
      throw CommandError(.failure, "FOLLOW: \(figures); add disks, or import a part by its prefix; nothing was changed")
    }
    try StandardOutput().write("it fits: \(figures)\n")
  }
}
