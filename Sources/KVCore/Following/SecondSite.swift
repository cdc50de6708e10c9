import KVHTTP

/// A host's view of a prefix that follows another store permanently.
package struct SecondSite: Equatable, Sendable {
  /// How long a follower may fail or stay silent, and how far a working follower may lag, before a problem is reported.
  package static let failureSecondsMax: Int64 = 60
  package static let lagSecondsMax: Int64 = 900

  package let prefix: [UInt8]
  package let source: String
  /// The latest report. If the current rule has none yet, this is an empty report dated when the rule was set.
  package let report: FollowerReport

  package init(prefix: [UInt8], source: String, sinceMilliseconds: Int64, report: FollowerReport?) {
    var empty = FollowerReport(sinceMilliseconds: sinceMilliseconds)
    empty.receivedMilliseconds = sinceMilliseconds
    (self.prefix, self.source) = (prefix, source)
    self.report = report.flatMap { $0.sinceMilliseconds == sinceMilliseconds ? $0 : nil } ?? empty
  }

  package var name: String { PrintableText.shortened(PrintableText.escape(prefix), to: 100) }

  /// Returns the reason why the second site needs attention, or nil. The lag limit does not apply to the first copy,
  /// which may take days.
  package func problemReason(atMilliseconds now: Int64) -> String? {
    let age = { (time: Int64) in (now - time) / 1000 }
    let reason: String? =
      if age(report.receivedMilliseconds) > Self.failureSecondsMax {
        "its follower does not run, or its reports cannot be read"
      } else if report.details?.isPaused == true {
        nil
      } else if let failure = report.failure {
        age(report.completeUpToMilliseconds ?? report.sinceMilliseconds) > Self.failureSecondsMax ? failure : nil
      } else {
        age(report.completeUpToMilliseconds ?? now) > Self.lagSecondsMax
          ? "a pass takes long, as over a slow link" : nil
      }
    return reason.map { "\(name) is \(FollowerReport.text(ofComplete: report.completeUpToMilliseconds)): \($0)" }
  }
}

extension [SecondSite] {
  /// The time up to which all prefixes are complete; nil if any of them is not complete yet.
  package var completeUpToMilliseconds: Int64? {
    let times = compactMap(\.report.completeUpToMilliseconds)
    return times.count == count ? times.min() : nil
  }

  /// The number of keys that the followers cannot copy.
  package var skippedKeyCount: Int { compactMap(\.report.details?.skippedKeyCount).reduce(0, +) }

  /// Names the machines that run the followers; nil if none has reported its name.
  package var hostsText: String? {
    let hosts = Set(compactMap(\.report.details?.host)).sorted()
    return hosts.isEmpty ? nil : PrintableText.shortened(hosts.listed, to: 300)
  }

  /// Names the first few prefixes and their sources.
  package var summary: String? {
    guard !isEmpty else { return nil }
    let names = prefix(4).map(\.name) + (count > 4 ? ["\(count - 4) more"] : [])
    return "\(names.listed) from \(PrintableText.shortened(Set(map(\.source)).sorted().listed, to: 300))"
  }

  /// Returns the problems of the followers. Only the first lagging prefix is described, because a status is limited in
  /// size.
  package func problems(atMilliseconds now: Int64) -> [Problem] {
    let (troubles, holding) = (
      compactMap { $0.problemReason(atMilliseconds: now) }, filter(\.report.isVersionRemovalPaused)
    )
    let others = troubles.count > 1 ? " (and \(Counted(troubles.count - 1, "other prefix", "other prefixes")))" : ""
    let behind = filter { $0.problemReason(atMilliseconds: now) != nil }
    return [
      troubles.first.map { Problem(.followerBehind, $0 + others, targets: behind.firstPrefix) },
      holding.summary.map { Problem(.followerHolding, $0, targets: holding.firstPrefix) },
      problem(.followerPaused) { $0.isPaused ? 1 : 0 }, problem(.followerSkipping) { $0.unacceptedKeyCount },
      problem(.followerDiffers) { $0.differenceCount },
    ].compactMap(\.self)
  }

  /// Returns a problem about the prefixes for which `count` is positive, with the sum of the counts.
  private func problem(_ code: Problem.Code, count: (FollowerDetails) -> Int) -> Problem? {
    let affected = filter { $0.report.details.map(count) ?? 0 > 0 }
    let total = affected.compactMap(\.report.details).map(count).reduce(0, +)
    return affected.summary.map { Problem(code, $0, figures: ["count": total], targets: affected.firstPrefix) }
  }

  private var firstPrefix: [String] { prefix(1).map { String(decoding: $0.prefix, as: UTF8.self) } }
}
