import KVCluster
import KVCore
import KVHTTP
import KVReplica

/// Deletes the values that have expired under one rule. This host's index supplies the candidates, and a majority of
/// their owners confirms each one.
struct ValueExpiry: Sendable {
  let values: ValueService
  let schedule: ExpirySchedule
  let tags: [Expiry.Tag]
  /// The followed prefixes, below which nothing expires.
  let followed: FollowedPrefixes
  /// A time that has certainly passed.
  let now: HTTPDate
  let metrics: Metrics
  /// Throws unless the rule is still in force.
  let checkRules: @Sendable () throws(ExchangeError) -> Void

  func expire(_ page: ListPage, by agenda: ExpiryScanSchedule) async -> ExpiredPage {
    let (topology, seconds) = (values.current.value.topology, now.secondsSince1970)
    var (outcome, due) = (ExpiredPage(page, agenda, at: now), [(key: Key, listed: ListedValue)]())
    for case .value(let value) in page.entries where value.checksum != nil {
      let moment = { schedule.dueSeconds(byteCount: value.byteCount, storedAt: value.modifiedAt, isFirstOwner: $0) }
      guard let first = moment(true) else { continue }
      outcome.visit.recordDueTimes([first], after: seconds)
      guard first <= seconds, let key = try? Key(value.key), !key.isReserved, !followed.contains(value.key),
        let own = moment(topology.isFirstOwner(of: key))
      else { continue }
      outcome.visit.recordDueTimes([own], after: seconds)
      if own <= seconds, agenda.needsEvaluation(value.key, in: key.slot, [own], at: seconds) {
        due.append((key, value))
      }
    }
    let results = await due.requestEach { found throws(ExchangeError) in
      ExpiredPage.Progress(deletedCount: try await expire(found.key, listedAs: found.listed) ? 1 : 0)
    }
    outcome.add(results, of: due.map(\.key))
    return outcome
  }

  /// Deletes the key's value if it has expired, and returns whether it did. The listed copy may be stale and the key
  /// may be written concurrently, so the value is read again and the deletion is conditional.
  private func expire(_ key: Key, listedAs listed: ListedValue) async throws(ExchangeError) -> Bool {
    guard let file = try await values.head(key, consistency: .majority), let checksum = file.checksum,
      let value = file.isPartList ? file.wholeValueHead : file, value.modifiedAt == listed.modifiedAt,
      schedule.isDue(byteCount: value.byteCount, storedAt: value.modifiedAt, isFirstOwner: true, at: now),
      value.hasTags(tags)
    else { return false }
    try checkRules()
    do throws(ExchangeError) {
      guard try await values.delete(key, if: Preconditions(holding: checksum, version: file.blob)) else {
        return false
      }
    } catch {
      guard error.kind == .preconditionFailed else { throw error }
      return false
    }
    metrics.countExpiredValue()
    return true
  }
}
