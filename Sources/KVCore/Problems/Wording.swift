/// The words for one kind of problem, which kvctl and the page both show.
package struct Wording: Equatable, Sendable {
  /// The sections of the page's guide.
  package enum Guide: String, Sendable { case start, down, space, disk, damage, copies, list, access }

  let severity: Problem.Severity
  package let guide: Guide
  /// What follows the name of one host, and the names of several; a whole sentence if there is no host.
  package let one: String
  package let many: String
  package let remedy: String
  /// The host's state in a table.
  package let state: String

  private init(
    _ severity: Problem.Severity, _ guide: Guide, _ one: String, _ many: String? = nil, remedy: String,
    state: String = "needs attention"
  ) {
    (self.severity, self.guide, self.one, self.many) = (severity, guide, one, many ?? one)
    (self.remedy, self.state) = (remedy, state)
  }

  package static func of(_ code: Problem.Code) -> Wording {
    table[code] ?? Wording(.warning, .list, "needs attention", "need attention", remedy: readLog)
  }

  private static let readLog = "Look at the log of that host: journalctl -u kvnode -p warning"
  private static let makeSpace = "Delete values, grow the file system, or add a host."
  private static let reload = "then reload: systemctl reload kvnode"
  private static let alignLists = "Make [Peers] the same on every host (kvctl layout shows whose differs), \(reload)"

  private static let table: [Problem.Code: Wording] = [
    .starting: Wording(.warning, .disk, "is starting", "are starting", remedy: "Wait a moment.", state: "starting"),
    .unhealthy: Wording(.critical, .disk, "is not healthy", "are not healthy", remedy: readLog, state: "not healthy"),
    .diskFull: Wording(
      .critical, .space, "has a full disk and accepts no uploads", "have full disks and accept no uploads",
      remedy: makeSpace, state: "disk full"),
    .diskFailed: Wording(
      .critical, .disk, "has a disk error and accepts no uploads", "have disk errors and accept no uploads",
      remedy: "Check the disk (dmesg), then restart the service.", state: "disk error"),
    .diskNearlyFull: Wording(
      .warning, .space, "has less than 10 % of its disk free", "have less than 10 % of their disks free",
      remedy: makeSpace, state: "disk nearly full"),
    .diskDown: Wording(
      .critical, .disk, "is out of service", "are out of service",
      remedy: "Check the disk (dmesg), mount it and reload; or mount a new one and run kvctl disk replace.",
      state: "disk down"),
    .diskGivenUp: Wording(
      .note, .disk, "has failed, and was given up", "have failed, and were given up",
      remedy: "Mount a new disk and run kvctl disk replace; or kvctl disk remove, to do without it."),
    .diskUnused: Wording(
      .note, .disk, "does not use all that Disks= names", "do not use all that Disks= names",
      remedy: "Mount an empty file system there and run kvctl disk add, or correct Disks=."),
    .snapshotLeft: Wording(
      .warning, .space, "has snapshots that were left behind", "have snapshots that were left behind",
      remedy: "Remove them unless they are being copied. Back up with kvctl backup, which copies all disks."),
    .fileSystemUnfit: Wording(
      .warning, .disk, "has a file system that is unfit for values", "have file systems that are unfit for values",
      remedy: "Move the values to ext4, XFS or btrfs, with a drive of its own for each disk."),
    .slowMount: Wording(
      .warning, .disk, "has a mount option that slows writes", "have mount options that slow writes",
      remedy: "Mount the file system without it, then restart the service."),
    .slowDisk: Wording(
      .warning, .disk, "has a slow disk, and is asked last", "have slow disks, and are asked last",
      remedy: "Check the disk (iostat -x, smartctl -a, dmesg), and what else uses it.", state: "slow disk"),
    .slowLink: Wording(
      .warning, .down, "has a slow network link, and is asked last", "have slow network links, and are asked last",
      remedy: "Check the link's speed, errors and load (ethtool, ip -s link).", state: "slow link"),
    .slowHost: Wording(
      .warning, .down, "stalls, and is asked last", "stall, and are asked last",
      remedy: "Check for swapping, a processor quota, and other programs that use the processors.", state: "stalls"),
    .writesSlowed: Wording(
      .warning, .copies, "slows writes, so that values get all their copies",
      "slow writes, so that values get all their copies",
      remedy: "Repair or replace the slow host. Stopping it ends the wait, and values then have one copy less.",
      state: "slows writes"),
    .unreadableFiles: Wording(
      .warning, .disk, "cannot read some files",
      remedy:
        "Check their owner and permissions, and the disk (dmesg, fsck). Store values again that have no other copy."),
    .indexFailed: Wording(
      .warning, .disk, "has no index, which listings and expiry need", "have no index, which listings and expiry need",
      remedy: "Check the owner of index/ in the store, and the disk's room and errors. If it stays, restart."),
    .quarantined: Wording(
      .note, .damage, "has damaged values", "have damaged values",
      remedy: "Upload the value again, from its source or a backup, and check the disk."),
    .valuesVanished: Wording(
      .warning, .damage, "has lost values that have no other copy", "have lost values that have no other copy",
      remedy: "Upload them again, from their source or a backup: kvctl sync sends just these."),
    .partsMissing: Wording(
      .critical, .damage, "has incomplete values", "have incomplete values",
      remedy: "Upload the values again, from their source or a backup: kvctl sync sends just these."),
    .stranded: Wording(
      .warning, .damage, "has values that requests do not find", "have values that requests do not find",
      remedy: "Find them with kvctl where --find KEY, and store them again."),
    .copiesMissing: Wording(
      .warning, .copies, "found values with too few copies",
      remedy: "They are copied automatically once all hosts answer and have space.", state: "repairing"),
    .copiesInOnePlace: Wording(
      .warning, .copies, "keeps new values on one host or in one zone", "keep new values on one host or in one zone",
      remedy: "Start the other hosts, or make room on them. They then get their copies."),
    .joining: Wording(
      .warning, .list, "is importing its earlier values", "are importing their earlier values",
      remedy: "This ends automatically if all hosts answer and have space."),
    .notAdopted: Wording(
      .warning, .list, "has values that are not in the cluster", "have values that are not in the cluster",
      remedy: "kvctl adopt, on that host, lists them and says why."),
    .configurationRefused: Wording(
      .warning, .list, "refused a new configuration and kept the one before",
      remedy: "Run kvnode --check-config there, correct the file and reload."),
    .lineIgnored: Wording(
      .note, .list, "ignores lines of its configuration", "ignore lines of their configurations",
      remedy: "Correct the file there, \(reload)"),
    .certificate: Wording(
      .warning, .list, "has a problem with its certificate", "have problems with their certificates",
      remedy:
        "Check the clock, and renew the certificate (kvctl cert renew, or cert add); the node loads it automatically."),
    .authority: Wording(
      .warning, .list, "needs a new certificate authority", "need a new certificate authority",
      remedy: "Run kvctl cert renew --ssh --new-authority, and give the clients the new authority.pem."),
    .refusedByHosts: Wording(
      .critical, .list, "is refused by other hosts", "are refused by other hosts",
      remedy: "Make [Peers], Secret=, AllowedPeers= and [TLS] fit on all hosts, \(reload)"),
    .waitingForHost: Wording(
      .warning, .list, "waits for another host", "wait for another host",
      remedy: "Start kvnode on every host in [Peers] and open its port to the others, or correct [Peers]."),
    .waitingForLists: Wording(
      .warning, .list, "waits for the lists of hosts to agree", "wait for the lists of hosts to agree",
      remedy: alignLists),
    .changeBlocked: Wording(.warning, .list, "cannot complete a change of the cluster", remedy: readLog),
    .moveBlocked: Wording(
      .warning, .list, "cannot move some values",
      remedy: "If a disk is full, delete values or grow its file system. If a host is down, start it."),
    .stalled: Wording(
      .warning, .copies, "has made no progress for five minutes", "have made no progress for five minutes",
      remedy: "Bring back or replace what it waits for. journalctl -u kvnode -p warning names the keys."),
    .expiryPaused: Wording(
      .warning, .space, "lets nothing expire", "let nothing expire",
      remedy: "Check that the rules are still wanted (kvctl rule list), then run kvctl rule resume."),
    .expiryFailing: Wording(
      .warning, .space, "cannot find or delete what has expired",
      remedy: "Bring back the hosts and disks that are down. If a key cannot be kept as a version, change its rules."),
    .rulesUnknown: Wording(
      .critical, .down, "cannot read the keys and rules, and changes no value",
      "cannot read the keys and rules, and change no value",
      remedy: "Start the missing hosts and disks, or give them up. If kvctl check finds damage, set the rules again."),
    .versionsWithoutRule: Wording(
      .warning, .space, "has old versions without a rule", "have old versions without a rule",
      remedy: "Set the rule again (kvctl rule set PREFIX --keep TIME, or S3's versioning). Removing it then frees them."
    ),
    .following: Wording(
      .note, .access, "lets only an import write below a prefix", "let only an import write below a prefix",
      remedy: "If kvctl follow has broken off, run it again. To give it up, run kvctl unfollow."),
    .followerBehind: Wording(
      .warning, .copies, "is behind the first site", "are behind the first site",
      remedy:
        "If the first site is lost, run kvctl unfollow. If the follower's host is, run kvctl follow again."),
    .followerHolding: Wording(
      .warning, .space, "keeps all old versions, as the first site has deleted many keys",
      "keep all old versions, as the first site has deleted many keys",
      remedy:
        "If that was meant, run kvctl follow again with --accept-deletions. If not, kvctl unfollow and kvctl undo."),
    .sizeUncounted: Wording(
      .warning, .space, "cannot count all of a prefix, so writes may exceed its size",
      remedy: "Bring back the hosts and disks that are down. After a start or a new size, wait for the count."),
    .prefixNearlyFull: Wording(
      .warning, .space, "A prefix has used 90 % of its size or more",
      remedy: "Delete values, old versions or uploads there, or raise the size: kvctl rule set PREFIX --size SIZE"),
    .hostDown: Wording(
      .critical, .down, "is down", "are down",
      remedy: "Check that the machine runs, then its service: systemctl status kvnode", state: "down"),
    .hostSilent: Wording(
      .critical, .down, "is not responding", "are not responding",
      remedy: "Check for overload, a hanging disk or a broken network.", state: "not responding"),
    .hostsApart: Wording(
      .critical, .down, "Hosts that run cannot reach each other",
      remedy: "Check the firewalls, the addresses in [Peers] and the certificates of these hosts."),
    .statusDenied: Wording(
      .warning, .list, "does not say how it is", "do not say how they are",
      remedy: "Use a token that allows status: --token-file FILE", state: "?"),
    .notServing: Wording(.critical, .start, "The cluster does not serve yet", remedy: readLog),
    .wrongName: Wording(
      .warning, .list, "A host has the wrong name", remedy: "Correct Name= or [Peers], so that each host has one name."),
    .listsDiffer: Wording(.warning, .list, "The hosts have different lists of hosts", remedy: alignLists),
    .accessDiffers: Wording(
      .critical, .list, "The hosts' access settings differ",
      remedy: "Copy the settings of [Access] and the file of Tokens= to every host, \(reload)"),
    .settingsDiffer: Wording(
      .warning, .list, "Settings differ between the hosts",
      remedy: "Make them the same on every host, for Tokens= the lines of its file, \(reload)"),
    .versionsDiffer: Wording(
      .note, .list, "The hosts run different versions", remedy: "Upgrade the others too, one at a time."),
    .publicValues: Wording(
      .note, .access, "Some values are public", remedy: "If that is not wanted, run kvctl rule remove PREFIX --public."),
  ]
}

extension Problem {
  package var wording: Wording { .of(code) }

  package static func lackingCopies(_ count: Int) -> String {
    "\(Counted(count, "value lacks its copy", "values lack their copies")) on this host"
  }

  /// The figures and the reason in words, to be shown below the wording.
  package var detail: String {
    let (count, free, reserved) = (figures["count"] ?? 0, figures["free"] ?? 0, figures["reserved"] ?? 0)
    let (values, are) = (Counted(count, "value"), count == 1 ? "is" : "are")
    switch code {
    case .diskFull where free < reserved:
      return "\(Quantity.bytes(free)) free, and \(Quantity.bytes(reserved)) must stay free (MinFree=)"
        + (count > 0 ? "; \(Self.lackingCopies(count))" : "")
    case .diskNearlyFull: return "\(Quantity.bytes(free)) free of \(Quantity.bytes(figures["total"] ?? 0))"
    case .slowDisk where reason.isEmpty:
      let (own, usual) = ((figures["sync_us"] ?? 0) / 1000, (figures["usual_us"] ?? 0) / 1000)
      return "a sync takes \(own) ms, and \(usual < 1 ? "less than 1" : "\(usual)") ms on another host"
    case .slowLink: return "other hosts wait for it, although its disk and its processors keep up"
    case .slowHost: return "the node stands still for \(figures["percent"] ?? 0) % of the time"
    case .writesSlowed:
      return "\(reason) keeps falling behind: \(Counted(count, "write waits", "writes wait")) for repair"
    case .quarantined: return "\(Counted(count, "damaged value lies", "damaged values lie")) in quarantine/"
    case .partsMissing:
      let lack = Counted(count, "value in parts lacks", "values in parts lack")
      return "\(count < figures["limit"] ?? .max ? "" : "at least ")\(lack) a part (kvctl check names the keys)"
    case .stranded: return "\(Counted(count, "stranded value")) (\(reason)), which no GET finds"
    case .joining:
      let trouble = reason.isEmpty ? "" : ", but not all can be stored now: \(reason)"
      return "\(values) from before this host joined \(are) still being taken into the cluster\(trouble)"
    case .notAdopted: return "\(values) on this host \(are) not in the cluster (\(reason)): kvctl adopt lists them"
    case .expiryPaused:
      return "after a restore, nothing expires until kvctl rule resume"
        + (reason.isEmpty ? "" : ", except on \(reason): upgrade there")
    case .versionsWithoutRule:
      return
        "\(Counted(count, "old version has", "old versions have")) no rule, such as of '\(reason)': kvctl rule set --keep"
    case .other where name != code.rawValue:
      let facts = [name] + figures.sorted(by: <).map { "\($0.key)=\($0.value)" }
      return facts.joined(separator: " ") + (reason.isEmpty ? "" : ": \(reason)")
    default: return reason
    }
  }

  /// The detail as it stands alone: in `attention`, in logs and in the output for scripts.
  package var line: String {
    switch code {
    case .expiryFailing: "expiry has failed for five minutes: \(detail)"
    case .following: "an import has not ended, and other clients cannot write there: \(detail)"
    case .followerBehind: "the second site is behind: \(detail)"
    case .followerHolding: "the first site has deleted many keys, so no old version is removed: \(detail)"
    case .sizeUncounted: "not all disks can count, so writes may exceed a size: \(detail)"
    case .prefixNearlyFull: "90 % of a size or more is used: \(detail)"
    case .listsDiffer: "the peer lists differ: \(detail)"
    case .accessDiffers: "the access settings differ: \(detail)"
    case .settingsDiffer: "a setting differs: \(detail)"
    case .versionsDiffer: "the versions differ: \(detail)"
    case .publicValues: "public without a key: \(detail)"
    case .diskDown where figures["readable"] == nil:
      "disk \(disk ?? 0) \(wording.one): \(detail) (bring it back, or run kvctl disk replace)"
    case .diskDown, .diskGivenUp: "disk \(disk ?? 0) \(wording.one): \(detail)"
    case _ where disk != nil: "disk \(disk ?? 0): \(detail.isEmpty ? wording.one : detail)"
    case _ where isFounding: "no layout yet: \(detail)"
    default: detail.isEmpty ? wording.one : detail
    }
  }
}

extension [String] {
  /// `node1, node2 and node3`.
  package var listed: String {
    count > 1 ? "\(dropLast().joined(separator: ", ")) and \(self[count - 1])" : joined()
  }
}
