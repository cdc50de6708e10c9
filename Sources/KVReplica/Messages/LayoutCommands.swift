import KVCluster
import KVCore
import KVLinux

/// Executes an administrator's commands that override a layout change.
package struct LayoutCommands: Sendable {
  /// The names of the commands, as they appear at the end of the request path.
  package enum Name: String, Sendable {
    case cancel
    case force
  }

  let layouts: LayoutStore
  let current: CurrentCluster
  let reports: PeerReports
  let proposer: LayoutProposer

  /// Executes a command, and returns a description of the result. `names` are the hosts to give up.
  package func execute(_ name: Name, lost names: [String]) async throws(Failure) -> String {
    guard let layout = layouts.knownLayout else { throw Failure(.badRequest, "LAYOUT: this node knows of none") }
    guard current.value.topology.ownMember != nil else {
      throw Failure(.badRequest, "LAYOUT: this host is not in the layout: ask one that is")
    }
    let order: AdministratorCommand
    do throws(AdministratorCommand.Refusal) {
      switch name {
      case .cancel: order = try .cancellingChange(layout)
      case .force:
        guard !names.isEmpty else { throw AdministratorCommand.Refusal("the command names no host to give up") }
        order = try .givingUp(
          names, of: layout, heard: reports.recent(within: LayoutStore.livenessWindow), own: layouts.hello,
          isRestored: layouts.isRestored)
      }
    } catch {
      throw Failure(.badRequest, "LAYOUT: \(error)")
    }
    if layouts.isRestored {
      let disks = layout.members.filter { order.lost.contains($0.member) }.map(\.disk)
      reports.withLostVotes { $0.giveUp(Set(disks)) }
    }
    guard await proposer.execute(order) else {
      let silent = layout.members.filter { !order.lost.contains($0.member) }.map(\.name).filter {
        $0 != layouts.hello.name && !reports.hasReportedLately($0)
      }
      let which = silent.isEmpty ? "" : " (no answer from \(silent.joined(separator: ", ")))"
      throw Failure(.unavailable, "LAYOUT: too few of the hosts that have to agree have answered\(which); try again")
    }
    return name == .cancel ? "called off" : "given up: \(names.joined(separator: ", "))"
  }
}
