import KVCluster
import KVCore
import KVReplica

/// The errors of requests for which the owners have reached no decision.
extension ReplicatedValues {
  func unavailableFailure(_ request: ValueRequest, about subject: String? = nil, fullOwners: [Member] = []) -> Failure {
    Failure(
      .unavailable,
      "\(subject ?? request.subject): too few of the hosts with its copies are available"
        + "\(causesText(request, fullOwners)); nothing was done",
      outcome: WriteOutcome.none)
  }

  func unknownOutcomeFailure(_ request: ValueRequest, about subject: String? = nil, fullOwners: [Member] = [])
    -> Failure
  {
    Failure(
      .unavailable,
      "\(subject ?? request.subject): too few of the hosts with its copies have confirmed it"
        + "\(causesText(request, fullOwners)), so it is not known whether it was done, or still will be",
      outcome: .unknown)
  }

  /// Returns the error of a write that these owners have refused for lack of free space. The status is 507 only if
  /// nothing was written and the other owners are too few, so that a retry cannot succeed until space is freed.
  func fullOwnersFailure(_ request: ValueRequest, _ members: [Member], mayBeWritten: Bool) -> Failure {
    if mayBeWritten { return unknownOutcomeFailure(request, fullOwners: members) }
    if current.value.topology.layout?.view(of: request.key.slot).hasQuorum(without: members) == true {
      return unavailableFailure(request, fullOwners: members)
    }
    return Failure(
      .diskFull,
      "\(request.subject): no space: too many of its owners are full\(causesText(request, members)); nothing was done",
      outcome: WriteOutcome.none)
  }

  /// Returns the names of the owners that are full or seem to be down, in parentheses, or an empty string if there are
  /// none. A host that is switched off has failed a request; a host that hangs has stopped reporting.
  private func causesText(_ request: ValueRequest, _ fullOwners: [Member]) -> String {
    let cluster = current.value
    let full = (cluster.topology.layout?.members ?? []).filter { fullOwners.contains($0.member) }.map(\.name)
    let silent = otherOwners(of: request, cluster).filter {
      relay.peers.health.state(of: $0) >= .failing || !reports.hasReportedLately($0.name)
    }.map(\.name)
    let causes = [("no space on", full), ("no answer from", silent)].filter { !$0.1.isEmpty }
      .map { "\($0.0) \($0.1.sorted().joined(separator: ", "))" }
    return causes.isEmpty ? "" : " (\(causes.joined(separator: "; ")))"
  }
}
