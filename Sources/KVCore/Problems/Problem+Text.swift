extension Problem {
  package var wording: Wording { code == .waitingForHost && figures["disks"] == 1 ? .waitingForDisk : .of(code) }

  package static func missingCopiesText(_ count: Int) -> String {
    "\(Counted(count, "value lacks its copy", "values lack their copies")) on this host"
  }

  /// A description of the figures and the reason, to be shown below the wording.
  package var detail: String {
    let (count, free, reserved) = (figures["count"] ?? 0, figures["free"] ?? 0, figures["reserved"] ?? 0)
    let (values, are) = (Counted(count, "value"), count == 1 ? "is" : "are")
    switch code {
    case .diskFull where free < reserved:
      return "\(Quantity.bytes(free)) free, and \(Quantity.bytes(reserved)) must stay free (MinFree=)"
        + (count > 0 ? "; \(Self.missingCopiesText(count))" : "")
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
    case .expiryPaused: return "after a restore, nothing expires until kvctl rule resume"
    case .historyUnreadable:
      return "\(Quantity.bytes(figures["bytes"] ?? 0)) of the history cannot be read; later changes are recorded"
    case .versionsWithoutRule:
      return "\(Counted(count, "old version has", "old versions have")) no rule, such as of '\(reason)'"
    case .other where name != code.rawValue:
      let facts = [name] + figures.sorted(by: <).map { "\($0.key)=\($0.value)" }
      return facts.joined(separator: " ") + (reason.isEmpty ? "" : ": \(reason)")
    default: return reason
    }
  }

  /// A self-contained description of the problem, for `attention`, logs and the output for scripts.
  package var line: String {
    switch code {
    case .expiryFailing: "expiry has failed for five minutes: \(detail)"
    case .following: "an import has not ended, and other clients cannot write there: \(detail)"
    case .followerBehind: "the second site is behind: \(detail)"
    case .followerHolding: "the first site has deleted many keys, so no old version is removed: \(detail)"
    case .followerPaused:
      "the first site was restored or is another cluster, so nothing is copied: \(detail) (keep the later writes with "
        + "kvctl unfollow, or go back in time too with kvctl follow --accept-restore)"
    case .followerSkipping: "\(Counted(figures["count"] ?? 0, "key")) cannot be copied to the second site: \(detail)"
    case .followerDiffers: "bucket settings differ from those of the first site: \(detail)"
    case .sizeUncounted: "not all disks can count, so writes may exceed a quota: \(detail)"
    case .prefixNearlyFull: "90 % of a quota or more is used: \(detail)"
    case .listsDiffer: "the peer lists differ: \(detail)"
    case .accessDiffers: "the access settings differ: \(detail)"
    case .settingsDiffer: "a setting differs: \(detail)"
    case .hostOutdated: "\(detail): there, \(Wording.upgradeSteps)"
    case .versionsDiffer: "the versions differ: \(detail)"
    case .publicValues: "public without a key: \(detail)"
    case .diskDown where figures["readable"] == nil:
      "disk \(disk ?? 0) \(wording.singularPhrase): \(detail) (bring it back, or run \(diskReplacementCommand))"
    case .diskDown, .diskGivenUp: "disk \(disk ?? 0) \(wording.singularPhrase): \(detail)"
    case _ where disk != nil: "disk \(disk ?? 0): \(detail.isEmpty ? wording.singularPhrase : detail)"
    case _ where blocksFirstLayout: "no layout yet: \(detail)"
    default: detail.isEmpty ? wording.singularPhrase : detail
    }
  }

  /// The command for a disk that is out of service. It names the disk by its number, since `host` may not be set yet.
  private var diskReplacementCommand: String {
    (["kvctl", "disk", targets.isEmpty ? "remove" : "replace", "\(disk ?? 0)"] + targets).commandLine
  }
}
