import KVCluster
import KVCore
import KVLinux
import KVReplica

/// Stores and reads the followers' reports, which are kept in the cluster. As a worker, it polls them for this host's
/// status.
struct FollowerReports: Worker {
  private static let subject = "FOLLOWER"

  let values: ValueService
  let notices: RuleNotices
  let settings: SettingsCopy

  private var followed: FollowedPrefixes { values.current.value.followedPrefixes }

  var pace: Duration { followed.secondSites.isEmpty ? Self.idlePace : .seconds(5) }
  var events: [Event] { [settings.changes] }

  func begin() async { await step() }

  func step() async {
    var outcomes: [[UInt8]: Result<FollowerReport?, ExchangeError>] = [:]
    for site in followed.secondSites {
      outcomes[site.prefix] = await Result(of: { () async throws(ExchangeError) in try await stored(site.prefix) })
    }
    notices.report(outcomes)
  }

  /// Reads the report of a prefix immediately, so that this host shows the latest one.
  func refresh(_ prefix: [UInt8]) async throws(ExchangeError) {
    notices.report([prefix: .success(try await stored(prefix))])
  }

  /// Stores a follower's report. Refuses a report that belongs to a rule other than the current one, or that comes from
  /// a client other than the rule's follower.
  func store(_ report: FollowerReport, of prefix: [UInt8], by tokenName: String?) async throws(ExchangeError) {
    guard let rule = followed.rules.first(where: { $0.prefix == prefix })?.following,
      rule.sinceMilliseconds == report.sinceMilliseconds, rule.tokenName == tokenName
    else {
      throw .refused(Failure(.conflict, "\(Self.subject): that client does not follow the prefix (kvctl rule list)"))
    }
    var report = report
    report.receivedMilliseconds = Instant.wallMilliseconds
    // A follower whose clock is ahead must not claim to be complete up to a future time.
    report.completeUpToMilliseconds = report.completeUpToMilliseconds.map { min($0, report.receivedMilliseconds) }
    if report.completeUpToMilliseconds == nil, let last = try await stored(prefix),
      last.sinceMilliseconds == report.sinceMilliseconds
    {
      report.completeUpToMilliseconds = last.completeUpToMilliseconds
    }
    let request = ValueRequest(.put, Self.key(of: prefix))
    do throws(ExchangeError) { _ = try await values.answer(request, bytes: report.bytes) } catch {
      throw error.reworded(of: request, Self.subject)
    }
    notices.report([prefix: .success(report)])
  }

  /// Reads the stored report of a prefix. A damaged or unparsable report counts as absent, and the next report replaces
  /// it.
  private func stored(_ prefix: [UInt8]) async throws(ExchangeError) -> FollowerReport? {
    var request = ValueRequest(.get, Self.key(of: prefix))
    (request.consistency, request.options.isInternal) = (.majority, true)
    do throws(ExchangeError) {
      guard let answer = try await values.answerIfPresent(request) else { return nil }
      return try await values.bytes(of: answer, to: request, max: FollowerReport.bytesMax).flatMap {
        try? FollowerReport($0)
      }
    } catch {
      guard error.kind == .storeFailed else { throw error.reworded(of: request, Self.subject) }
      return nil
    }
  }

  private static func key(of prefix: [UInt8]) -> Key { FollowerReport.key(of: prefix, digest: SHA256.digest) }
}
