import KVCore
import KVLinux

/// The steps of `kvctl cert renew`. Each is complete on all hosts before the next begins, so the hosts always accept each other.
struct Renewal {
  let member: Membership
  /// The hosts that get a certificate.
  let peers: [Peer]
  /// The file `names`.
  let names: [UInt8]
  let days: Int

  /// With the authority that there is.
  var steps: [[Rollout.Delivery]] { [step(.renew, [.names: names])] }

  /// With another authority and another token for root, so that the keys on a stolen disk are worthless. This host is the first to
  /// trust the new authority and the last to distrust the old one: after a run that broke off, its file has all that are in use.
  func stepsToNewAuthority() throws(CommandError) -> [[Rollout.Delivery]] {
    let pair = try HostCertificate.newAuthority(named: "kvnode cluster \(Bundle.newIdentifier().prefix(8))")
    let both = pair.certificate + (member.files[.authority] ?? [])
    let token = [UInt8](lines: [Token.text(.random(count: Token.randomByteCount))])
    return [step(.rekey, [.authority: both, .authorityKey: pair.key])] + steps
      + [step(.rekey, [.authority: pair.certificate, .rootToken: token]).reversed()]
  }

  /// This host's comes first.
  private func step(_ purpose: Bundle.Purpose, _ files: [HostFile: [UInt8]]) -> [Rollout.Delivery] {
    let own = member.configuration.nodeName
    return (peers.filter { $0.name == own } + peers.filter { $0.name != own }).map { peer in
      var delivery = member.delivery(purpose, to: peer, files)
      delivery.bundle.days = days
      return delivery
    }
  }
}
