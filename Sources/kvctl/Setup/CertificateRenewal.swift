import KVCore
import KVHTTP
import KVLinux

/// The steps of `kvctl cert renew`. Each is complete on all hosts before the next begins, so the hosts always accept
/// each other.
struct CertificateRenewal {
  let member: Membership
  /// The hosts that get a certificate, this one first.
  let peers: [Peer]
  /// The contents of the file `names`.
  let names: [UInt8]
  let days: Int

  /// The steps that renew the certificates with the existing authority.
  var steps: [[Rollout.Delivery]] { [step(.renew, [.names: names])] }

  /// Returns the steps that also replace the authority and root's access key, which makes the secrets on a stolen disk
  /// worthless. This host is the first to trust the new authority and the last to distrust the old one, so after an
  /// interrupted run its file lists all authorities in use.
  func stepsToNewAuthority() throws(CommandError) -> [[Rollout.Delivery]] {
    let pair = try HostCertificate.newAuthority(named: "kvnode cluster \(Bundle.newIdentifier().prefix(8))")
    let both = pair.certificate + (member.files[.authority] ?? [])
    let token = [UInt8](lines: [Token.newText])
    return [step(.rekey, [.authority: both, .authorityKey: pair.key])] + steps
      + [step(.rekey, [.authority: pair.certificate, .rootToken: token]).reversed()]
  }

  private func step(_ purpose: Bundle.Purpose, _ files: [HostFile: [UInt8]]) -> [Rollout.Delivery] {
    peers.map { peer in
      var delivery = member.delivery(purpose, to: peer, files)
      delivery.bundle.certificateValidityDays = days
      return delivery
    }
  }

  /// Renews this host's certificate with the same names if renewal is due, and returns a message for the user. This
  /// needs no other host and no reload, because the node detects the changed file. A certificate from another authority
  /// is left alone.
  static func renewIfDue(_ directory: HostDirectory, isDryRun: Bool) throws(CommandError) -> String? {
    let (files, now) = (try directory.read(), TLSContext.wallClock())
    guard files[.identifier] != nil, let contents = files[.certificate], let trusted = files[.authority] else {
      return nil
    }
    let old = try HostCertificate.chain(contents, named: directory.path(of: .certificate))
    guard old.isIssued(by: trusted.firstCertificate),
      let days = HostCertificate.validityDaysIfRenewalDue(validSeconds: (old.startSeconds, old.endSeconds), now: now)
    else { return nil }
    let authority = try HostCertificate.chain(trusted, named: directory.path(of: .authority))
    guard authority.startSeconds <= now, now < authority.endSeconds else {
      throw CommandError(
        .failure,
        "the authority is not valid at \(HTTPDate(secondsSince1970: now).timestamp); correct the clock, or run kvctl cert renew --ssh --new-authority"
      )
    }
    let name = try directory.configuration().nodeName
    if !isDryRun {
      let lock = try directory.lock()
      guard try directory.read() == files else { return nil }
      try directory.write(.certificate, try HostCertificate.issue(name: name, hosts: old.hosts, days: days, by: files))
      _ = consume lock
    }
    return "\(name): \(isDryRun ? "would renew" : "renewed") \(directory.path(of: .certificate)) for \(days) days"
  }
}
