import KVCluster
import KVCore
import KVHTTP
import KVLinux

/// A host that comes, one that goes, or both: the plan, and carrying it out. This host's list changes last, so a run that broke off
/// finds the same work again.
struct HostChange {
  /// A large value on a slow link moves for long before a figure changes.
  private static let patience = Duration.seconds(30 * 60)

  let member: Membership
  let rollout: Rollout
  /// As the list has it, or had it.
  var old: Peer?
  var new: Peer?
  /// For the new host; nil for the same as this host's.
  var disks: [String]?
  var copies: Int?

  /// The host that is in the list no more afterwards.
  private var leaving: Peer? { old?.name == new?.name ? nil : old }

  /// Shows the plan, has it confirmed, and carries it out.
  func run(_ options: ChangeOptions) throws(CommandError) {
    let output = try StandardOutput()
    let list = member.list.changing(
      removing: old.flatMap { member.peer(named: $0.name) }, adding: listed, copies: copies)
    let planned = try plannedConfiguration(list)
    let report = try member.report()
    let isOldUp = try isOldHostUp()
    let deliveries = deliveries(list, planned, report, reachesOld: isOldUp)
    let steps = try rollout.check(deliveries)
    try output.write(lines: plan(planned, report, isOldUp: isOldUp) + steps)
    guard !options.isDryRun else { return }
    try options.confirm()
    try rollout.send(deliveries)
    // Without ssh the other hosts have nothing yet.
    let isOnItsWay = rollout.user != nil || deliveries.allSatisfy { $0.peer.name == rollout.ownName }
    guard isOnItsWay, !options.skipsWait else {
      let rest = leaving.map { "; then run this command again, to take the cluster's keys from \($0.name)" } ?? ""
      return try output.write("kvctl status --wait ends when all copies are in place\(rest).\n")
    }
    try output.write("The cluster goes on by itself if you stop waiting with Ctrl-C.\n")
    try Membership(member.directory).awaitSettling(patience: Self.patience)
    try output.write("All copies are where they belong.\n")
    if let leaving { try dismiss(leaving, by: list, isUp: isOldUp) }
  }

  /// The new host, unless the list has it already.
  private var listed: Peer? { new.flatMap { member.peer(named: $0.name) == $0 && old?.name != $0.name ? nil : $0 } }

  private func plannedConfiguration(_ list: ClusterList) throws(CommandError) -> Configuration {
    let (count, wanted) = (try list.peers().count { $0.weight > 0 }, copies ?? member.configuration.cluster.copies)
    guard count >= wanted || !member.configuration.diskPatterns.isEmpty else {
      throw CommandError(
        .failure, "\(Counted(count, "host")) cannot keep \(wanted) copies; replace the host, or use --copies \(count)")
    }
    return try member.directory.configuration(with: [.list: list.bytes])
  }

  /// Whether the old host's node answers. Two nodes of one name must never run.
  private func isOldHostUp() throws(CommandError) -> Bool {
    guard let old else { return false }
    let nodes = try member.nodes()
    let answer = try Runtime.value {
      await ClusterQuestion.answer(of: Endpoint(old, nodes.manner), nodes.configuration.limits)
    }
    guard case .up(let status) = answer, status.node == old.name else { return false }
    guard let new, new.name == old.name, new.address != old.address else { return true }
    throw CommandError(
      .failure, "\(old) still runs; stop it, or give the new host another name, so that the values move to it")
  }

  private func deliveries(_ list: ClusterList, _ planned: Configuration, _ report: ClusterReport, reachesOld: Bool)
    -> [Rollout.Delivery]
  {
    var deliveries: [Rollout.Delivery] = []
    if let new {
      var entry = member.delivery(.enter, to: new, member.files.filter { HostFile.shared.contains($0.key) })
      entry.bundle.files[.list] = list.bytes
      entry.bundle.disks = disks ?? (new.weight > 0 ? member.configuration.diskPatterns : [])
      entry.bundle.settings = AgreedSettings(member.configuration, digest: SHA256.digest)
      deliveries.append(entry)
    }
    let staying = planned.peers.filter { $0.name != new?.name }
    let others = staying.filter { $0.name != rollout.ownName } + (reachesOld ? [leaving].compactMap(\.self) : [])
    // This host may have the list already, and not have been reloaded. The others may lack it if they were to get bundles.
    let behind = report.entries.filter { $0.status.map { $0.fingerprint != report.fingerprint } ?? false }.map(\.name)
    let isDue = { (peer: Peer) in
      list != member.list || behind.contains(peer.name) || peer == leaving && !behind.isEmpty
    }
    let told = others.filter(isDue) + staying.filter { $0.name == rollout.ownName }
    return deliveries + told.map { member.delivery(.update, to: $0, [.list: list.bytes]) }
  }

  private func plan(_ planned: Configuration, _ report: ClusterReport, isOldUp: Bool) -> [String] {
    let (before, after) = (member.configuration.cluster.copies, planned.cluster.copies)
    var lines = [
      "Hosts now:   \(member.configuration.peers.map(ClusterList.line).joined(separator: " "))",
      "Afterwards:  \(planned.peers.map(ClusterList.line).joined(separator: " "))",
      "Copies:      \(after)\(after == before ? "" : ", now \(before)")",
    ]
    let sizes = report.entries.compactMap(\.status?.bytes).map { Double(max($0, 0)) }
    if !sizes.isEmpty, planned.peers != member.configuration.peers || old?.name == new?.name && !isOldUp {
      // A host has about its share of all copies.
      let total = sizes.reduce(0, +) / Double(sizes.count) * Double(member.configuration.peers.count)
      let share = total / Double(max(planned.peers.count, member.configuration.peers.count))
      let moved = max(share, total * Double(after - before) / Double(before))
      lines.append("To be moved: about \(Quantity.bytes(Int(min(moved, 0x1p62)))), while the cluster serves")
    }
    if let old, !isOldUp {
      lines.append(
        before >= 3
          ? "\(old.name) does not answer: its copies are made again from the others."
          : "\(old.name) does not answer: if its disks are lost, this waits for kvctl layout force --accept-loss \(old.name)."
      )
    }
    return lines + [SetupSettings.caution(copies: after, planned.peers)].compactMap(\.self)
  }

  /// Stops a host that has no values any more, and takes the cluster's keys from it.
  private func dismiss(_ peer: Peer, by list: ClusterList, isUp: Bool) throws(CommandError) {
    // The list's revision keeps this bundle from being used after the host was added again.
    let delivery = member.delivery(.leave, to: peer, [.list: list.bytes])
    if !isUp, (try? rollout.check([delivery])) == nil {
      return try StandardOutput().write(
        "\(peer.name) cannot be reached, and keeps the cluster's keys: erase its disks, or run this again when it is back.\n"
      )
    }
    try rollout.send([delivery])
  }
}
