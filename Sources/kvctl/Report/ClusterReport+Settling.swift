import KVCluster
import KVCore

extension ClusterReport {
  /// The codes with which a host refuses this client's access key, or refuses every client.
  private static let permissionCodes: [Failure.Code] = [.accessKeyRequired, .accessKeyRejected, .permissionDenied]

  /// A message about the first host that denies this client its status for lack of permission, which waiting will not
  /// resolve. Nil if there is none.
  var permissionDeniedMessage: String? {
    for entry in entries {
      guard case .down(let reason, .statusDenied, .node(let code)?) = entry.answer, Self.permissionCodes.contains(code)
      else { continue }
      return "\(entry.name) does not say how it is: \(reason)"
    }
    return nil
  }

  /// The reason why not all copies are in place, or nil if they are and no values are moving. A script that replaces
  /// disks one by one must wait until this is nil.
  var reasonNotSettled: String? {
    if let entry = entries.first(where: { $0.status?.isHealthy != true }) {
      if case .down(let reason, .certificate, _) = entry.answer { return reason }
      let reason = entry.status?.health ?? entry.refusal
      return reason.map { "\(entry.name): \($0)" }
        ?? "\(entry.name) \(entry.problems.first?.code == .hostSilent ? "does not answer" : "is down")"
    }
    if let text = blockedMove ?? progress.first { return text }
    for entry in entries {
      guard let status = entry.status else { continue }
      if let text = status.progress ?? status.repair { return "\(entry.name): \(text)" }
      if let disk = status.disks.first(where: { ![.ok, .slow, .removed, .givenUp].contains($0.state) }) {
        return "\(MemberName.of(entry.name, disk: disk.number)): \(disk.state.words)"
      }
      if status.joiningValueCount > 0 {
        return "\(entry.name): \(Quantity.values(status.joiningValueCount)) to be taken into the cluster"
      }
    }
    if let link = Problem.brokenLinks(between: entries.compactMap(\.status)).first { return link.line }
    let versions = Set(entries.compactMap { $0.status?.layout })
    if versions.count > 1 { return "not all hosts have heard where values belong now" }
    guard let layout = layout?.layout else { return versions == [0] && entries.count == 1 ? nil : "no layout yet" }
    if layout.next != nil { return "values are moving" }
    return unknownDisk(layout).map { "\($0) has another disk than the cluster knows" }
  }

  /// Returns the name of a member whose reported disk is not the one in the layout, as when a host got an empty disk
  /// and the others have not learned of it yet.
  private func unknownDisk(_ known: Layout) -> String? {
    let hosts = layout?.hosts ?? []
    return known.current.members.first { member in
      let latest = hosts.filter { $0.name == member.name }.min { $0.ageSeconds < $1.ageSeconds }
      return latest?.disk != member.disk
    }?.name
  }
}
