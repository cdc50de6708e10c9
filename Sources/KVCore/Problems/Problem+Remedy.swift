/// Chooses a problem's remedy from its code, its figures and its target. The reason is never interpreted.
extension Problem {
  /// `isManaged` is true in a cluster that `kvctl init` has made. Only such a cluster has `kvctl host` and
  /// `kvctl cert renew`.
  package func remedy(isManaged: Bool) -> Remedy {
    switch code {
    case .diskDown, .diskGivenUp, .diskUnused: remedyForDisk
    case .certificate, .authority: remedyForCertificate(isManaged: isManaged)
    case .hostDown: remedyForAbsentHost(isManaged: isManaged)
    case .listsDiffer where isManaged, .waitingForLists where isManaged:
      Remedy(
        "A host has missed a change of the list, and can fetch it from the others.",
        Remedy.Command(["kvctl", "host", "catch-up"], on: .everyHost))
    case .configurationChanged where hasFlag("invalid"), .configurationRefused:
      Remedy(
        "Correct the error that the first command shows.", commandOnHost("kvnode --check-config"),
        commandOnHost(Self.reload))
    case .configurationChanged:
      Remedy(
        "The node is still using its earlier configuration.",
        commandOnHost(hasFlag("restart") ? Self.restart : Self.reload))
    case .diskFailed: Remedy(wording.advice, commandOnHost(disk == nil ? Self.restart : Self.reload))
    case .connectionsRefused where hasFlag("open_files"):
      Remedy(
        "The node may open too few files. Raise LimitNOFILE= in a drop-in of kvnode.service, and restart.",
        commandOnHost("systemctl daemon-reload"), commandOnHost(Self.restart))
    case .statusDenied where hasFlag("needs_root"):
      Remedy("On the hosts of the cluster, only root's kvctl has an access key.", Self.sudoStatusCommand)
    case .commandUnfinished: Remedy(wording.advice, commandOnHost("kvctl", arguments: targets))
    case .following: Remedy(wording.advice).or("Or abandon the import.", unfollowCommand)
    case .followerBehind: Remedy(wording.advice).or("If the first site is lost, stop following it.", unfollowCommand)
    case .followerHolding: Remedy(wording.advice).or("If not, stop following, and undo them.", unfollowCommand)
    case .followerPaused: Remedy(wording.advice).or("To keep the later writes, take over here.", unfollowCommand)
    default: Remedy(wording.advice, usualCommand)
    }
  }

  private static let (reload, restart) = ("systemctl reload kvnode", "systemctl restart kvnode")
  private static let sudoStatusCommand = Remedy.Command(["sudo", "kvctl", "status"], on: .here)

  /// The command for a kind of problem whose remedy does not depend on the state.
  private var usualCommand: Remedy.Command? {
    switch code {
    case .unhealthy, .changeBlocked, .notServing, .stalled, .other: commandOnHost("journalctl -u kvnode -p warning")
    case .slowMount, .indexFailed: commandOnHost(Self.restart)
    case .lineIgnored, .connectionsRefused: commandOnHost(Self.reload)
    case .snapshotLeft: commandOnHost("kvctl snapshot discard")
    case .notAdopted: commandOnHost("kvctl adopt")
    case .partsMissing, .quarantined, .stranded: commandOnHost("kvctl check")
    case .expiryPaused: command("kvctl rule resume", on: .anyHost)
    case .historyUnreadable: command("kvctl history --discard-unreadable", on: .anyHost)
    case .versionsWithoutRule, .prefixNearlyFull, .publicValues: command("kvctl rule list", on: .anyHost)
    case .listsDiffer, .waitingForLists, .refusedByHosts, .accessDiffers, .settingsDiffer:
      command(Self.reload, on: .everyHost)
    default: nil
    }
  }

  private var remedyForDisk: Remedy {
    guard let name = subject, disk != nil else {
      guard !targets.isEmpty else {
        return Remedy(
          "Each path of Disks= needs an empty file system of its own, and a reload that lets the service write there.",
          commandOnHost(Self.reload))
      }
      return Remedy("Add the disk if it is to store values.", commandOnHost("kvctl disk add", arguments: targets))
    }
    let removal = commandOnHost("kvctl disk remove", arguments: [name])
    if hasFlag("readable") { return Remedy("It can still be read, so its values can move to other disks.", removal) }
    guard !targets.isEmpty else {
      return Remedy("Mount it again, or remove it so that its copies are rebuilt on other disks.", removal)
    }
    let mounting = code == .diskDown ? "Check the disk (dmesg). Mount it again, or" : "To rebuild the disk,"
    let advice =
      hasFlag("spare")
      ? "An empty disk is mounted that can take its place."
      : "\(mounting) mount an empty disk at its mount point and replace it."
    return Remedy(advice, commandOnHost("kvctl disk replace", arguments: [name] + targets))
      .or("Or remove the disk.", removal)
  }

  private func remedyForCertificate(isManaged: Bool) -> Remedy {
    guard isManaged else { return Remedy(wording.advice) }
    if code == .authority {
      return Remedy(
        "Replace the authority, and then give the clients the new authority.pem.",
        command("kvctl cert renew --ssh --new-authority", on: .anyHost))
    }
    guard hasFlag("site") else {
      return Remedy("Check the host's clock, and renew its certificate.", commandOnHost("kvctl cert renew"))
    }
    let removal = targets.isEmpty ? nil : command("kvctl cert remove --ssh", arguments: targets, on: .anyHost)
    return Remedy("Renew this public certificate, and add it in the same way as the first time.")
      .or("If no client needs it any more, remove it.", removal)
  }

  private func remedyForAbsentHost(isManaged: Bool) -> Remedy {
    let start = commandOnHost("systemctl enable --now kvnode")
    guard targets.isEmpty else {
      return Remedy(
        "This machine does not have its listed address. If other hosts have new addresses too, name them as well.",
        commandOnHost("kvctl host move --ssh", arguments: targets)
      ).or("If that address is forwarded to the machine, start its service.", start)
    }
    let replacement = host.flatMap { command("kvctl host replace --ssh", arguments: [$0], on: .anyHost) }
    return Remedy(wording.advice, start)
      .or("If the machine is lost, give a new one its address and the packages.", isManaged ? replacement : nil)
  }

  private var unfollowCommand: Remedy.Command? {
    targets.isEmpty ? nil : command("kvctl unfollow", arguments: targets, on: .anyHost)
  }

  private func hasFlag(_ figure: String) -> Bool { figures[figure] == 1 }

  private func commandOnHost(_ fixedWords: String, arguments: [String] = []) -> Remedy.Command? {
    command(fixedWords, arguments: arguments, on: host.map { .hosts([$0]) } ?? .anyHost)
  }

  /// Builds a command. Returns nil if an argument could be mistaken for an option, except for an unfinished command,
  /// whose arguments include options.
  private func command(_ fixedWords: String, arguments: [String] = [], on place: Remedy.Command.Place)
    -> Remedy.Command?
  {
    guard code == .commandUnfinished || !arguments.contains(where: { $0.hasPrefix("-") }) else { return nil }
    return Remedy.Command(fixedWords.split(separator: " ").map(String.init) + arguments, on: place)
  }
}
