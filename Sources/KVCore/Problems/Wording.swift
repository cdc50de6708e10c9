/// The severity and the display texts for one kind of problem, which kvctl and the web page both show.
package struct Wording: Equatable, Sendable {
  /// The sections of the page's guide.
  package enum Guide: String, Sendable { case start, down, space, disk, damage, copies, list, access }

  let severity: Problem.Severity
  package let guide: Guide
  /// The phrases that follow one host's name and several hosts' names. For a problem without a host, a whole sentence.
  package let singularPhrase: String
  package let pluralPhrase: String
  /// Advice for the administrator. `Problem.remedy(isManaged:)` adds the commands.
  let advice: String
  /// The host's state in a table.
  package let state: String

  private init(
    _ severity: Problem.Severity, _ guide: Guide, _ one: String, _ many: String? = nil, advice: String,
    state: String = "needs attention"
  ) {
    (self.severity, self.guide, self.singularPhrase, self.pluralPhrase) = (severity, guide, one, many ?? one)
    (self.advice, self.state) = (advice, state)
  }

  package static func of(_ code: Problem.Code) -> Wording {
    table[code] ?? Wording(.warning, .list, "needs attention", "need attention", advice: readLogAdvice)
  }

  /// The wording of `waitingForHost` if the hosts respond, and only some of their disks are missing.
  static let waitingForDisk = Wording(
    .warning, .disk, "waits for a disk that is out of service", "wait for a disk that is out of service",
    advice: "Bring back, replace or remove that disk.")

  static let upgradeSteps = "stop kvnode, install release \(Version.current), and start it"
  private static let readLogAdvice = "Look at the log of that host."
  private static let freeSpaceAdvice = "Delete values, grow the file system, or add a host."
  private static let matchPeerListsAdvice = "Make [Peers] the same on every host, and reload."

  private static let table: [Problem.Code: Wording] = [
    .starting: Wording(.warning, .disk, "is starting", "are starting", advice: "Wait a moment.", state: "starting"),
    .unhealthy: Wording(
      .critical, .disk, "is not healthy", "are not healthy", advice: readLogAdvice, state: "not healthy"),
    .diskFull: Wording(
      .critical, .space, "has a full disk and accepts no uploads", "have full disks and accept no uploads",
      advice: freeSpaceAdvice, state: "disk full"),
    .diskFailed: Wording(
      .critical, .disk, "has a disk error and accepts no uploads", "have disk errors and accept no uploads",
      advice: "Check the disk (dmesg), then make the node reopen it.", state: "disk error"),
    .diskNearlyFull: Wording(
      .warning, .space, "has less than 10 % of its disk free", "have less than 10 % of their disks free",
      advice: freeSpaceAdvice, state: "disk nearly full"),
    .diskDown: Wording(
      .critical, .disk, "is out of service", "are out of service",
      advice: "Bring the disk back, or replace it.",
      state: "disk down"),
    .diskGivenUp: Wording(
      .note, .disk, "has failed, and was given up", "have failed, and were given up",
      advice: "Replace or remove the disk."),
    .diskUnused: Wording(
      .note, .disk, "does not use all that Disks= names", "do not use all that Disks= names",
      advice: "Add the disk, or correct Disks=."),
    .snapshotLeft: Wording(
      .warning, .space, "has snapshots that were left behind", "have snapshots that were left behind",
      advice: "Remove them unless they are being copied. A backup must have the snapshots of all disks."),
    .fileSystemUnfit: Wording(
      .warning, .disk, "has a file system that is unfit for values", "have file systems that are unfit for values",
      advice: "Move the values to ext4, XFS or btrfs, with a drive of its own for each disk."),
    .slowMount: Wording(
      .warning, .disk, "has a mount option that slows writes", "have mount options that slow writes",
      advice: "Mount the file system without it, then restart the service."),
    .slowDisk: Wording(
      .warning, .disk, "has a slow disk, and is asked last", "have slow disks, and are asked last",
      advice: "Check the disk (iostat -x, smartctl -a, dmesg), and what else uses it.", state: "slow disk"),
    .slowLink: Wording(
      .warning, .down, "has a slow network link, and is asked last", "have slow network links, and are asked last",
      advice: "Check the link's speed, errors and load (ethtool, ip -s link).", state: "slow link"),
    .slowHost: Wording(
      .warning, .down, "stalls, and is asked last", "stall, and are asked last",
      advice: "Check for swapping, a processor quota, and other programs that use the processors.", state: "stalls"),
    .writesSlowed: Wording(
      .warning, .copies, "slows writes, so that values get all their copies",
      "slow writes, so that values get all their copies",
      advice: "Repair or replace the slow host. Stopping it ends the wait, and values then have one copy less.",
      state: "slows writes"),
    .connectionsRefused: Wording(
      .warning, .down, "has refused connections", "have refused connections",
      advice: "Raise MaxConnections= in [Limits] and reload, or find the clients that open so many connections."),
    .unreadableFiles: Wording(
      .warning, .disk, "cannot read some files",
      advice:
        """
        Check their owner and permissions, and the disk (dmesg, fsck). Upload any values that have no other copy \
        again.
        """
    ),
    .indexFailed: Wording(
      .warning, .disk, "has no index, which listings and expiry need", "have no index, which listings and expiry need",
      advice:
        """
        Check the owner of index/ in the store, and the disk's free space and errors. If the problem persists, \
        restart.
        """
    ),
    .quarantined: Wording(
      .note, .damage, "has damaged values", "have damaged values",
      advice: "Check the disk. A value without another copy must be uploaded again; the check names it."),
    .valuesVanished: Wording(
      .warning, .damage, "has lost values that have no other copy", "have lost values that have no other copy",
      advice: "Upload them again, from their source or a backup."),
    .partsMissing: Wording(
      .critical, .damage, "has incomplete values", "have incomplete values",
      advice: "Upload the values again, from their source or a backup. The check names them."),
    .stranded: Wording(
      .warning, .damage, "has values that requests do not find", "have values that requests do not find",
      advice:
        "Store them again. The check counts them, and the manual's page on failures shows how to find their files."),
    .copiesMissing: Wording(
      .warning, .copies, "found values with too few copies",
      advice: "They are copied automatically once all hosts answer and have free space.", state: "repairing"),
    .copiesInOnePlace: Wording(
      .warning, .copies, "keeps new values on one host or in one zone", "keep new values on one host or in one zone",
      advice: "Start the other hosts, or free up space on them. They then receive their copies."),
    .joining: Wording(
      .warning, .list, "is importing its earlier values", "are importing their earlier values",
      advice: "This ends automatically if all hosts answer and have free space."),
    .notAdopted: Wording(
      .warning, .list, "has values that are not in the cluster", "have values that are not in the cluster",
      advice: "List them, and see why they were not imported."),
    .configurationRefused: Wording(
      .warning, .list, "refused a new configuration and kept the one before",
      advice: "Correct the file, and reload."),
    .configurationChanged: Wording(
      .note, .list, "has not loaded its changed configuration", "have not loaded their changed configurations",
      advice: "Reload the service."),
    .commandUnfinished: Wording(
      .note, .list, "has a command of kvctl that has not finished",
      advice: "Unless it is still running, the same command completes the work."),
    .lineIgnored: Wording(
      .note, .list, "ignores lines of its configuration", "ignore lines of their configurations",
      advice: "Correct the file there, and reload."),
    .certificate: Wording(
      .warning, .list, "has a problem with its certificate", "have problems with their certificates",
      advice: "Check the clock, and replace the certificate's files. The node loads them automatically."),
    .authority: Wording(
      .warning, .list, "needs a new certificate authority", "need a new certificate authority",
      advice: "Create a new authority and new certificates, and give the clients the new authority."),
    .refusedByHosts: Wording(
      .critical, .list, "is refused by other hosts", "are refused by other hosts",
      advice: "Make [Peers], Secret=, AllowedPeers= and [TLS] consistent on all hosts, and reload."),
    .waitingForHost: Wording(
      .warning, .list, "waits for another host", "wait for another host",
      advice: "Start kvnode on every host in [Peers] and open its port to the others, or correct [Peers]."),
    .waitingForLists: Wording(
      .warning, .list, "waits for the lists of hosts to agree", "wait for the lists of hosts to agree",
      advice: matchPeerListsAdvice),
    .changeBlocked: Wording(.warning, .list, "cannot complete a change of the cluster", advice: readLogAdvice),
    .moveBlocked: Wording(
      .warning, .list, "cannot move some values",
      advice: "If a disk is full, delete values or grow its file system. If a host is down, start it."),
    .stalled: Wording(
      .warning, .copies, "has made no progress for five minutes", "have made no progress for five minutes",
      advice: "Bring back or replace what it waits for. The log names the keys."),
    .expiryPaused: Wording(
      .warning, .space, "lets nothing expire", "let nothing expire",
      advice: "Check that the rules are still wanted, then resume expiry."),
    .expiryFailing: Wording(
      .warning, .space, "cannot find or delete what has expired",
      advice: "Bring back the hosts and disks that are down. If a key cannot be kept as a version, change its rules."),
    .historyUnreadable: Wording(
      .warning, .access, "has an unreadable history of access keys and rules",
      "have an unreadable history of access keys and rules",
      advice: "The hosts' journals have the same changes. Discard the unreadable part once you no longer need it."),
    .rulesUnknown: Wording(
      .critical, .down, "cannot read the access keys and rules, and changes no value",
      "cannot read the access keys and rules, and change no value",
      advice: "Start the missing hosts and disks, or give them up. If a check finds damage, set the rules again."),
    .versionsWithoutRule: Wording(
      .warning, .space, "has old versions without a rule", "have old versions without a rule",
      advice: "Set the rule that keeps them again, or S3's versioning. Removing it then frees them."
    ),
    .following: Wording(
      .note, .access, "lets only an import write below a prefix", "let only an import write below a prefix",
      advice: "If the import was interrupted, start it again with the same command."),
    .followerBehind: Wording(
      .warning, .copies, "is behind the first site", "are behind the first site",
      advice: "If the follower's host is lost, start the follower again on another host."),
    .followerHolding: Wording(
      .warning, .space, "keeps all old versions, as the first site has deleted many keys",
      "keep all old versions, as the first site has deleted many keys",
      advice: "If the deletions were intended, start the follower again with --accept-deletions."),
    .followerPaused: Wording(
      .warning, .copies, "has paused, as the first site was restored or is another cluster",
      "have paused, as the first site was restored or is another cluster",
      advice: "To go back in time with the first site, start the follower again with --accept-restore."),
    .followerSkipping: Wording(
      .warning, .copies, "lacks keys that cannot be copied", "lack keys that cannot be copied",
      advice: "Replace or delete them at the first site, or start the follower again with --accept-missing."),
    .followerDiffers: Wording(
      .note, .access, "has other bucket settings than the first site", "have other bucket settings than the first site",
      advice: "Set or remove the rules that differ, at either site."),
    .sizeUncounted: Wording(
      .warning, .space, "cannot count all of a prefix, so writes may exceed its quota",
      advice: "Bring back the hosts and disks that are down. After a start or a new quota, wait for the count."),
    .prefixNearlyFull: Wording(
      .warning, .space, "A prefix has used 90 % of its quota or more",
      advice: "Delete values, old versions or uploads there, or raise its quota."),
    .hostDown: Wording(
      .critical, .down, "is down", "are down",
      advice: "Check that the machine runs and has its listed address, then start its service.", state: "down"),
    .hostSilent: Wording(
      .critical, .down, "is not responding", "are not responding",
      advice: "Check for overload, a hanging disk or a broken network.", state: "not responding"),
    .hostsApart: Wording(
      .critical, .down, "Hosts that run cannot reach each other",
      advice: "Check the firewalls, the addresses in [Peers] and the certificates of these hosts."),
    .statusDenied: Wording(
      .warning, .list, "does not say how it is", "do not say how they are",
      advice: "Use an access key that allows status: --token-file FILE", state: "?"),
    .notServing: Wording(.critical, .start, "The cluster does not serve yet", advice: readLogAdvice),
    .wrongName: Wording(
      .warning, .list, "A host has the wrong name", advice: "Correct Name= or [Peers], so that each host has one name."),
    .listsDiffer: Wording(.warning, .list, "The hosts have different lists of hosts", advice: matchPeerListsAdvice),
    .accessDiffers: Wording(
      .critical, .list, "The hosts' access settings differ",
      advice: "Copy the settings of [Access] and the file of Tokens= to every host, and reload."),
    .settingsDiffer: Wording(
      .warning, .list, "Settings differ between the hosts",
      advice: "Make the settings and the tokens file the same on every host, and reload."),
    .hostOutdated: Wording(
      .critical, .list, "cannot work with a host whose release is too old",
      advice: "On each host that is too old, \(upgradeSteps).", state: "waits for an upgrade"),
    .levelUnrecorded: Wording(
      .warning, .disk, "cannot finish the upgrade",
      advice: "Let a compression end, or check the disk (dmesg) and its free space. The node tries again by itself."),
    .versionsDiffer: Wording(
      .note, .list, "The hosts run different versions", advice: "Upgrade the others too, one at a time."),
    .publicValues: Wording(
      .note, .access, "Some values are public", advice: "If that is not wanted, remove the rules that make them public."
    ),
  ]
}

extension [String] {
  /// `node1, node2 and node3`.
  package var listed: String {
    count > 1 ? "\(dropLast().joined(separator: ", ")) and \(self[count - 1])" : joined()
  }
}
