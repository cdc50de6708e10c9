import KVCluster
import KVCore
import KVHTTP
import KVLinux

/// Plans and carries out the addition of a host, the removal of hosts, or both. This host's list changes last, so an
/// interrupted run finds the same work again.
struct HostChange {
  /// How long to wait without visible progress. A large value on a slow link takes a long time to move before any
  /// counter changes.
  static let settlingTimeout = Duration.seconds(30 * 60)

  let member: Membership
  let rollout: Rollout
  /// The hosts to remove or replace, as they are or were listed. A new host takes the place of the first.
  var old: [Peer] = []
  var new: Peer?
  /// The disk patterns for the new host, or nil to use this host's.
  var disks: [String]?
  var copies: Int?

  /// The hosts that are no longer in the list after the change.
  private var leaving: [Peer] { old.filter { $0.name != new?.name } }

  /// Prints the plan, asks for confirmation, and carries it out.
  func run(_ options: ChangeOptions) throws(CommandError) {
    let output = try StandardOutput()
    let list = changedList
    let planned = try plannedConfiguration(list)
    let report = try member.report()
    var lost: [Peer] = []
    for peer in old where try !isUp(peer) { lost.append(peer) }
    let deliveries = deliveries(list, planned, report, lost: lost)
    if let new, list == member.list { rollout.alreadyJoinedHosts = report.joinedHosts.intersection([new.name]) }
    let steps = try rollout.check(deliveries)
    try rollout.checkMajority(of: planned.peers.filter { $0.name != new?.name })
    try output.write(lines: plan(planned, report, lost: lost) + steps + rollout.absentHostMessages)
    guard !options.isDryRun else { return }
    try options.confirm()
    try rollout.send(deliveries)
    // Without ssh, the other hosts have not received their bundles yet.
    let isOnItsWay = rollout.usesSSH || deliveries.allSatisfy { $0.peer.name == rollout.ownName }
    guard isOnItsWay, rollout.absent.isEmpty, !options.skipsWait else {
      let wait = rollout.absent.isEmpty ? "" : "The values move once \(rollout.absent.listed) is back or removed. "
      let rest =
        leaving.isEmpty
        ? "" : "; then run this command again, to remove the cluster's secrets from \(leaving.map(\.name).listed)"
      return try output.write("\(wait)kvctl status --wait ends when all copies are in place\(rest).\n")
    }
    try output.write("The cluster goes on by itself if you stop waiting with Ctrl-C.\n")
    try Membership(member.directory).awaitRebalancing(patience: Self.settlingTimeout)
    try output.write("All copies are where they belong.\n")
    for peer in leaving { try decommission(peer, by: list, isUp: !lost.contains(peer)) }
  }

  private var changedList: ClusterList {
    // The list may have the new host already.
    let added = new.flatMap { member.peer(named: $0.name) == $0 && old.first?.name != $0.name ? nil : $0 }
    let removed = old.map { member.peer(named: $0.name) }
    return removed.dropFirst().reduce(
      member.list.changing(removing: removed.first ?? nil, adding: added, copies: copies)
    ) {
      $0.changing(removing: $1)
    }
  }

  private func plannedConfiguration(_ list: ClusterList) throws(CommandError) -> Configuration {
    let (count, wanted) = (try list.peers().count { $0.weight > 0 }, copies ?? member.configuration.cluster.copies)
    guard count >= wanted || !member.configuration.diskPatterns.isEmpty else {
      throw CommandError(
        .failure, "\(Counted(count, "host")) cannot keep \(wanted) copies; replace the host, or use --copies \(count)")
    }
    return try member.directory.configuration(with: [.list: list.bytes])
  }

  /// Returns whether the node of an old host responds. Fails if it does and a host of the same name is to be added at
  /// another address, because two nodes with one name must never run.
  private func isUp(_ old: Peer) throws(CommandError) -> Bool {
    guard case .up(let status) = try member.requestStatus(of: old), status.node == old.name else { return false }
    guard let new, new.name == old.name, new.address != old.address else { return true }
    throw CommandError(
      .failure,
      "\(old) still runs; stop it, or give the new host another name, so that the values move to it; "
        + "if it is the same machine, run \(HostMove.command([new], among: member.configuration.peers))")
  }

  private func deliveries(_ list: ClusterList, _ planned: Configuration, _ report: ClusterReport, lost: [Peer])
    -> [Rollout.Delivery]
  {
    var deliveries: [Rollout.Delivery] = []
    if let new {
      var entry = member.delivery(.enter, to: new, member.files.filter { HostFile.shared.contains($0.key) })
      entry.bundle.files[.list] = list.bytes
      entry.bundle.disks = disks ?? (new.weight > 0 ? member.configuration.diskPatterns : [])
      entry.bundle.settings = AgreedSettings(member.configuration, digest: SHA256.digest)
      if !entry.bundle.disks.isEmpty { entry.bundle.layoutClusterID = report.layout?.layout?.cluster.description }
      deliveries.append(entry)
    }
    let staying = planned.peers.filter { $0.name != new?.name }
    let others = staying.filter { $0.name != rollout.ownName } + leaving.filter { !lost.contains($0) }
    // This host may already have the list without having reloaded it. The others may lack the list if an earlier run
    // only wrote bundle files for them.
    let behind = report.entries.filter { $0.status.map { $0.fingerprint != report.fingerprint } ?? false }.map(\.name)
    let isDue = { (peer: Peer) in
      list != member.list || behind.contains(peer.name) || leaving.contains(peer) && !behind.isEmpty
    }
    let reported = others.filter(isDue) + staying.filter { $0.name == rollout.ownName }
    return deliveries + reported.map { member.delivery(.update, to: $0, [.list: list.bytes]) }
  }

  private func plan(_ planned: Configuration, _ report: ClusterReport, lost: [Peer]) -> [String] {
    let (before, after) = (member.configuration.cluster.copies, planned.cluster.copies)
    var lines = [
      "Hosts now:   \(member.configuration.peers.map(ClusterList.line).joined(separator: " "))",
      "Afterwards:  \(planned.peers.map(ClusterList.line).joined(separator: " "))",
      "Copies:      \(after)\(after == before ? "" : ", now \(before)")",
    ]
    let sizes = report.entries.compactMap(\.status?.bytes).map { Double(max($0, 0)) }
    if !sizes.isEmpty, planned.peers != member.configuration.peers || !lost.isEmpty && leaving.isEmpty {
      // Estimate that each host holds an equal share of all copies.
      let total = sizes.reduce(0, +) / Double(sizes.count) * Double(member.configuration.peers.count)
      let share = total / Double(max(planned.peers.count, member.configuration.peers.count)) * Double(max(old.count, 1))
      let moved = max(share, total * Double(after - before) / Double(before))
      lines.append("To be moved: about \(Quantity.bytes(Int(min(moved, 0x1p62)))), while the cluster serves")
    }
    let force = "kvctl layout force \(lost.map { "--accept-loss \($0.name)" }.joined(separator: " "))"
    lines += lost.map {
      "\($0.name) does not answer: "
        + (2 * lost.count < before
          ? "its copies are rebuilt from the others." : "if its disks are lost, this waits for \(force).")
    }
    if !lost.isEmpty, member.files[.authority] != nil {
      lines.append(
        "A lost host's certificate and secrets stay valid until you run kvctl cert renew --ssh --new-authority.")
    }
    return lines + [SetupSettings.redundancyWarning(copies: after, planned.peers)].compactMap(\.self)
  }

  /// Stops a host that no longer stores values, and removes the cluster's secrets from it.
  private func decommission(_ peer: Peer, by list: ClusterList, isUp: Bool) throws(CommandError) {
    // The list's revision keeps this bundle from being used after the host was added again.
    let delivery = member.delivery(.leave, to: peer, [.list: list.bytes])
    if !isUp, (try? rollout.check([delivery])) == nil || rollout.absent.contains(peer.name) {
      return try StandardOutput().write(
        """
        \(peer.name) cannot be reached, and keeps the cluster's secrets: erase its disks, or run this again when it \
        is back.\n
        """
      )
    }
    try rollout.send([delivery])
  }
}
