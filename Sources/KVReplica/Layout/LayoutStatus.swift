import KVCluster
import KVCore
import KVHTTP
import KVLinux
import KVStore
import Logging
import Synchronization

/// The reports about the layout that administrators and clients get.
package struct LayoutStatus: Sendable {
  let layouts: LayoutStore

  var current: CurrentCluster { layouts.current }
  var knownLayout: Layout? { layouts.knownLayout }
  var peerReports: PeerReports { layouts.reports }

  /// Whether the disk's last attempt to record a layout failed.
  package var failedToSaveLayout: Bool {
    layouts.state.withLock { $0.obstacle.text != nil || $0.unwritable.text != nil }
  }

  /// The layout and the hosts' latest reports, as shown to administrators.
  package var report: LayoutReport {
    let now = Instant.now
    let (known, book) = layouts.state.withLock { ($0.file.record.known, $0.file.addresses) }
    let others = peerReports.all.sorted { ($0.hello.name, $0.at) < ($1.hello.name, $1.at) }.map { heard in
      LayoutReport.Host(heard.hello, ageSeconds: UInt32(clamping: now.since(heard.at).components.seconds))
    }
    return LayoutReport(
      node: current.value.configuration.nodeName, layout: known,
      addresses: book.map { HostAddress(name: $0.name, address: "\($0.address)") },
      hosts: [LayoutReport.Host(layouts.hello, ageSeconds: 0)] + others, progress: progress?.text)
  }

  /// The change in progress, or what it is waiting for. Nil if the layout matches the configuration.
  package var progress: LayoutProgress? {
    switch layouts.reasonNotVoting {
    case .twin(let name):
      return LayoutProgress(
        text: "\(name) has a copy of this host's data directory: stop one of them", cause: .changeBlocked)
    case _ where !layouts.isReachableByPeers && Instant.now < layouts.initialContactDeadline:
      return LayoutProgress(text: "the other hosts have not reached this one yet")
    case _ where !layouts.isReachableByPeers:
      return LayoutProgress(
        text:
          "the other hosts do not reach this one at the address that they have for it, so they ignore it: is this a copy "
          + "of its data directory?", cause: .changeBlocked)
    case .restored:
      return LayoutProgress(text: LayoutReport.restoredPrefix + restoreWaitMessage, cause: .changeBlocked)
    case nil: break
    }
    if let name = peerReports.restoredNames.first {
      return LayoutProgress(
        text: "\(name) was restored from a backup and has not rejoined yet: "
          + "kvctl status on \(MemberName.host(of: name)) shows what it waits for",
        cause: .changeBlocked)
    }
    if let obstacle = layouts.state.withLock({ $0.obstacle.text }) {
      return LayoutProgress(text: obstacle, cause: .changeBlocked)
    }
    if knownLayout == nil, current.value.configuration.isRelayOnlyHost(current.value.configuration.nodeName) {
      return LayoutProgress(founding: "the hosts that store values have not reported one")
    }
    guard !layouts.founding.isOnlyListedHost || knownLayout != nil, var progress = layouts.plan.progress else {
      guard needsComparison else { return nil }
      let name = current.value.configuration.nodeName
      return LayoutProgress(text: "\(name) was restored from a backup and compares its copies")
    }
    if !progress.isWaiting, layouts.founding.defersFounding { return nil }
    guard !progress.isWaiting || hasComparedPeerLists else {
      return LayoutProgress(text: "the other hosts are being asked for their lists")
    }
    let (trouble, estimate) = (layouts.moves.firstGroupFailure, layouts.moves.estimate)
    if let knownLayout, trouble == nil, !progress.isWaiting, let seconds = estimate?.secondsLeft(knownLayout, at: .now)
    {
      progress.secondsLeft = seconds
      progress.text += ", \(MoveEstimate.text(secondsLeft: seconds))"
    }
    guard let (group, reason) = trouble else { return progress }
    return LayoutProgress(text: "\(progress.text); group \(ValuePath.shards[group]): \(reason)", cause: .moveBlocked)
  }

  /// The value of `progress` if it concerns this particular disk, and otherwise nil. All disks of a host report the
  /// same about everything else.
  package var ownProgress: LayoutProgress? {
    let hasTrouble = layouts.state.withLock { $0.obstacle.text != nil } || layouts.moves.firstGroupFailure != nil
    return hasTrouble || layouts.reasonNotVoting != nil || needsComparison ? progress : nil
  }

  /// Returns the members that respond to this host, and those among them that accept writes.
  package func reachedMembers(of layout: Layout) -> (answering: Set<Member>, writable: Set<Member>) {
    // A host that hangs delays the heartbeats to all others.
    let hellos =
      peerReports.recent(within: PeerReports.reportLifetime + current.value.limits.connectTimeout * 2) + [layouts.hello]
    let (reports, silent) = (Dictionary(hellos.map { ($0.disk, $0) }) { $1 }, layouts.silentMembers(of: layout))
    let answering = layout.members.filter { reports[$0.disk] != nil && !silent.contains($0.member) }
    let writable = answering.filter { reports[$0.disk].map { !$0.isUnwritable && $0.space?.freeBytes != 0 } == true }
    return (Set(answering.map(\.member)), Set(writable.map(\.member)))
  }

  /// Returns the members that respond, but were restored from a backup and cannot vote yet.
  package func restoredMembers(of layout: Layout) -> Set<Member> {
    Set(
      layout.members.filter { $0.disk == layouts.ownDisk ? layouts.isRestored : peerReports.hasLostVotes($0.disk) }.map(
        \.member))
  }

  /// Returns the members that are silent, or under whose name a replacement disk responds.
  package func absentMembers(of layout: Layout) -> Set<Member> {
    let disks = Dictionary(grouping: layouts.hellos, by: \.name).mapValues { $0.map(\.disk) }
    let replaced = layout.members.filter { member in
      disks[member.name, default: []].contains {
        $0 != member.disk && layout.member(of: $0).map { $0 > member.member } ?? true
      }
    }
    return layouts.silentMembers(of: layout).union(replaced.map(\.member))
  }

  /// Returns whether some values would lack a quorum of working disks without the named disk.
  package func dependsOnDisk(named name: String) -> Bool {
    guard let knownLayout else { return false }
    if knownLayout.current.copies == 1 { return true }
    let others = absentMembers(of: knownLayout).union(layouts.plan.readOnlyDisks(of: knownLayout))
    return knownLayout.members.contains { $0.name == name && !knownLayout.keepsQuorumWithout($0.member, along: others) }
  }

  /// The problem to report if writes succeed with all their copies on this host or in its zone, and otherwise nil.
  package var colocatedCopiesProblem: Problem? {
    guard let knownLayout, knownLayout.current.hasMajorityInOneFailureDomain, hasComparedPeerLists else { return nil }
    let hosts = knownLayout.hostsWithoutNewCopies(
      beside: current.value.topology.hostName, writable: reachedMembers(of: knownLayout).writable)
    if !hosts.isEmpty { return Problem(.copiesInOnePlace, "new values get no copy on \(hosts.listed)") }
    guard let (host, end) = layouts.state.withLock({ $0.missedSpread }), Instant.now < end else { return nil }
    return Problem(.copiesInOnePlace, "new values are acknowledged before \(host) has stored its copy")
  }

  /// Records that a host responded but did not store its copy of a write in time. The status reports this for ten
  /// seconds.
  func recordMissedCopy(to name: String) {
    (layouts.host ?? layouts).state.withLock { $0.missedSpread = (name, .after(.seconds(10))) }
  }

  /// The silent hosts that must respond before a restored disk can vote again.
  var silentHostsAfterRestore: [String] {
    guard let knownLayout else { return [] }
    let (lostVotes, hellos) = (peerReports.lostVotes, layouts.hellos)
    let missing = knownLayout.members.filter { member in
      !hellos.contains { $0.disk == member.disk } && !lostVotes.isGone(member, of: knownLayout, heard: hellos)
    }
    return Set(missing.map(\.name)).sorted()
  }

  /// A text that names the hosts that a restored disk is waiting for, and the remedy.
  private var restoreWaitMessage: String {
    let names = silentHostsAfterRestore
    guard !names.isEmpty else { return "the answers of the other hosts" }
    return names.joined(separator: ", ")
      + (names.count == 1 ? ": start it, or, if its disk is" : ": start them, or, if their disks are")
      + " gone for good, run on \(current.value.configuration.nodeName): " + Layout.forceCommand(givingUp: names)
  }

  /// Whether this disk has copies from a backup that it has not compared with the other owners' yet.
  package var needsComparison: Bool {
    layouts.state.withLock { $0.needsComparison }
      && knownLayout.map { $0.isReplicated && $0.member(of: layouts.ownDisk) != nil } == true
  }

  /// Whether the other hosts have been contacted since this host started or its list changed. Until then, their lists
  /// may only appear to differ.
  private var hasComparedPeerLists: Bool {
    let desired = current.value.desiredMembers
    return layouts.state.withLock { $0.compared == desired }
  }

  /// The reason why this node serves no keys, although it has a peer list. Nil if it serves them.
  package var reasonNotServing: String? {
    if let reason = layouts.level.reasonNotServing(current.value.topology) { return reason }
    if let twin = peerReports.cloneHostName {
      return "\(twin) has a copy of the data directory of \(current.value.configuration.nodeName)"
    }
    let peers = current.value.configuration.peers
    guard !layouts.founding.isOnlyListedHost else { return nil }
    let (isKnown, asked) = layouts.state.withLock { ($0.file.record.known != nil, $0.asked) }
    if isKnown || layouts.founding.servesAlone { return nil }
    guard let asked, asked.peers == peers else { return "the other nodes are being asked who answers for it" }
    guard !asked.silent.isEmpty else { return progress?.text ?? "there is no layout yet" }
    return "no node answers for keys yet: \(asked.silent.sorted().joined(separator: ", ")) gave no answer"
  }
}
