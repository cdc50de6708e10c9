import KVCore

/// Estimates how many bytes a command will add to each prefix that has a quota.
struct QuotaForecast {
  private var requiredBytesPerQuota: [(use: QuotaUsage, bytes: Int)]

  init(_ uses: [QuotaUsage]) { requiredBytesPerQuota = uses.map { ($0, 0) } }

  mutating func add(_ charge: Charge) {
    for index in requiredBytesPerQuota.indices
    where charge.key.starts(with: requiredBytesPerQuota[index].use.quota.prefix) {
      requiredBytesPerQuota[index].bytes = min(
        requiredBytesPerQuota[index].bytes + charge.bytes, PrefixQuota.byteCounts.upperBound)
    }
  }

  /// Describes the first quota that is too small, with the command that raises it far enough; nil if everything fits.
  var exceededQuotaMessage: String? {
    requiredBytesPerQuota.first { $0.bytes > max($0.use.remainingBytes, 0) }.map { use, bytes in
      let (unit, letter) = use.usedBytes + bytes > 10 << 30 ? (1 << 30, "G") : (1 << 20, "M")
      let command = "kvctl rule set \(ShellWord(use.name)) --quota \((use.usedBytes + bytes - 1) / unit + 1)\(letter)"
      return "\(Quantity.bytes(bytes)) are to be stored, and \(use.text); first run \(command)"
    }
  }
}

extension UndoWork.Context {
  /// Describes the quota that the undo's restored copies would exceed, or returns nil if they fit. Deletions alone are
  /// never refused.
  func exceededQuotaMessage() async throws(CommandError) -> String? {
    let uses = rules.quotaUsages.filter { use in requests.contains { $0.prefix.overlaps(prefix: use.quota.prefix) } }
    guard !uses.isEmpty else { return nil }
    let listing = VersionListing(requests, nodes, retries: retries)
    var (plan, forecast, restores) = (UndoPlan(goal, rules), QuotaForecast(uses), false)
    while true {
      let versions = try await listing.next()
      for step in plan.add(versions, now: now) {
        if step.action == .delete { forecast.add(Charge(key: step.key.bytes, bytes: 0)) }
        guard case .restore(let version) = step.action, step.current?.hasSameTagSizeAndType(version) != true else {
          continue
        }
        forecast.add(Charge(key: step.key.bytes, bytes: version.byteCount))
        restores = true
      }
      if versions == nil { return restores ? forecast.exceededQuotaMessage : nil }
    }
  }
}
