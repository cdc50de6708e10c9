import KVCluster
import KVCore
import KVHTTP
import KVReplica

/// The result of expiry on one page of a listing.
struct ExpiredPage {
  /// The result for one key.
  struct Progress: Sendable {
    var deletedCount = 0
    /// Whether more versions are due for removal than one visit may remove.
    var isUnfinished = false
    /// Whether a version that seemed due was not removed, usually because another host removed it first.
    var needsRetry = false
    /// The reason why the owners refused a removal. Their clocks may be behind this host's.
    var refusal: String?
  }

  static let retrySecondsMax = 60

  var visit = ExpiryScanSchedule.Visit()
  private(set) var deletedCount = 0
  private(set) var askedCount = 0
  private(set) var isUnfinished = false
  private let now: Int
  private let periodSeconds: Int
  /// The time of the next attempt after a failure. The delay is capped so that a rule with a long period does not
  /// postpone the retry for hours.
  private var retrySeconds: Int { now + min(periodSeconds, Self.retrySecondsMax) }

  init(_ page: ListPage, _ agenda: ExpiryScanSchedule, at time: HTTPDate) {
    now = time.secondsSince1970
    periodSeconds = agenda.periodSeconds
    if !page.missingNodes.isEmpty { visit.retry(nil, at: retrySeconds) }
  }

  mutating func add(_ results: [Result<Progress, ExchangeError>], of keys: [Key]) {
    askedCount += keys.count
    for (key, result) in zip(keys, results) {
      switch result {
      case .success(let progress):
        deletedCount += progress.deletedCount
        isUnfinished = isUnfinished || progress.isUnfinished
        if progress.isUnfinished {
          visit.retry(key.slot, at: now)
        } else if progress.needsRetry {
          visit.retry(key.slot, at: retrySeconds, after: progress.refusal)
        }
      // The value cannot be kept as a version, and stays until the administrator acts.
      case .failure(.refused(let failure)) where [.badRequest, .conflict].contains(failure.kind):
        visit.retry(key.slot, at: now + max(periodSeconds, Self.retrySecondsMax), after: failure.message)
      case .failure(let error): visit.retry(key.slot, at: retrySeconds, after: error.reason)
      }
    }
  }
}
