import KVCluster
import KVCore
import KVLinux
import KVStore

/// What is done where this host's data directory was put back to an earlier state, so that its votes are older than its word.
extension LayoutProposer {
  /// Asks all others for what the disk may have forgotten, once. Returns the highest ballot that is known of.
  func renew(after remembered: DiskHistory, above highest: Ballot) async -> Ballot {
    let record = layouts.record
    // A disk that knows of no layout has nothing to vote about.
    guard let known = record.known, let ballot = await store.ballot(above: highest) else {
      return highest
    }
    var renewal = LayoutRenewal(
      at: ballot, of: layouts.hello.disk, known: [known] + [record.layout].compactMap { $0 == known ? nil : $0 })
    return await carry(ballot, { _ in renewal.start() }, { renewal.step($0) }) { effect, group in
      switch effect {
      case .prepare(let members): ask(.prepareLayout(ballot), members.map(\.name), to: &group)
      case .renewed(let accepted, let layout):
        // All others have answered, and none of them has forgotten anything.
        if layouts.isDispensable {
          await layouts.beginAnew()
        } else {
          await layouts.renew(at: ballot, accepted: accepted, layout, after: remembered)
        }
        return ballot
      case .failed(let above): return max(above, ballot)
      }
      return nil
    }
  }
}
