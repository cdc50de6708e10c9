import KVCluster
import KVCore
import SimulationSupport

/// What happens in a `DiskWorld`, and what must hold there.
extension DiskWorld {
  func causeTrouble() {
    let disk = random.pick(voters.filter { $0.number > 0 })
    let own = voters.filter { $0.host == disk.host }
    switch random.below(8) {
    case 0: downHosts.formSymmetricDifference([disk.host])
    case 1 where own.count < 5: voters.append(Voter(host: disk.host, number: own.count, &random))
    case 2:
      let isSpare = own.count { !$0.isLeaving } > 1 && voters.count { !$0.isLeaving } > wish.copies
      disk.isLeaving = !disk.isLeaving && isSpare
    case 3: for other in own where other.number > 0 && other !== disk { other.hasFailed = true }
    case 4: disk.hasFailed = true
    default:
      downHosts.remove(disk.host)
      for other in own { other.hasFailed = false }
    }
  }

  /// Replaces one disk, a data directory, or all of a host by empty ones. The others must take them in.
  func loseForGood() {
    let chosen = random.pick(voters)
    guard wish.copies == 3 else { return }
    let isWholeHost = wish.hosts.count >= 3 && random.chance(0.5)
    // Two hosts need each other's votes, and one with a single disk has none without its data directory.
    guard wish.hosts.count >= 3 || voters.count(where: { $0.host == chosen.host && !$0.isLeaving }) > 1 else { return }
    for (place, voter) in voters.enumerated() where voter === chosen || isWholeHost && voter.host == chosen.host {
      counts[.lostDisks] += 1
      voters[place] = Voter(host: voter.host, number: voter.number, &random)
    }
    settle()
    checkAtRest()
  }

  func checkAtRest() {
    let layout = decided[decided.count - 1]
    let wanted = Set(voters.filter { $0.number == 0 || !$0.isLeaving }.map(\.id))
    if layout.next != nil || Set(layout.members.map(\.disk)) != wanted {
      problem = problem ?? "the layout does not follow the disks"
    }
  }

  func checkPlaces(_ list: MemberList) {
    for number in 0..<Slot.count {
      let owners = list.members.filter { list.owners(of: Slot(number: number)).contains($0.member) && $0.storesValues }
      if owners.count != wish.copies || Set(owners.map(\.host)).count != min(wish.copies, wish.hosts.count) {
        problem = problem ?? "copies share a host without need"
      }
    }
  }

  /// About a change that a host proposes now.
  func checkGivingUp(from list: MemberList, to next: MemberList) {
    let givenUp = voters.filter { voter in
      !voter.isLeaving && list.members.contains { $0.disk == voter.id }
        && !next.members.contains { $0.disk == voter.id }
    }
    guard !givenUp.isEmpty else { return }
    if givenUp.count > 1 { problem = problem ?? "two disks are given up at once" }
    if givenUp.contains(where: { downHosts.contains($0.host) || !$0.hasFailed }) {
      problem = problem ?? "a disk is given up unasked"
    }
    let own = list.members.filter { $0.storesValues && $0.host == "\(givenUp[0].host)" }
    if 2 * own.count(where: { member in living.contains { $0.id == member.disk } }) < own.count {
      problem = problem ?? "a disk is given up although most of its host's have failed"
    }
    let answering = list.members.filter { member in living.contains { $0.id == member.disk } }.map(\.member)
    if !(0..<Slot.count).allSatisfy({ View.isMajority(answering, of: list.owners(of: Slot(number: $0))) }) {
      problem = problem ?? "a disk is given up although values have no majority left"
    }
  }
}
